// Release builds what make dist writes: an archive for each platform, a Debian package for each
// Linux platform, a container image for all of those, the Helm chart, and checksums.txt. Run it at
// the top of a checkout:
//
//	go run ./cmd/internal/release -version v1.2.3 -out dist
//
// The same source, version, Go toolchain and -ca-bundle give the same bytes. File times come from
// SOURCE_DATE_EPOCH or, without it, from the last commit.
//
// The tests with the build tag install (make test-install) install the broker in each documented
// way and run it. With the tag deb too, they check the Debian package and its systemd unit, which
// needs dpkg-deb, systemd-analyze and strace.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cmd/internal/generate"
)

const (
	module           = "github.com/millrace/millrace"
	mainPackage      = module + "/cmd/millrace"
	defaultPlatforms = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64"
	checksumFile     = "checksums.txt"
)

// platform is a target of the Go compiler.
type platform struct{ os, arch string }

func (p platform) isLinux() bool { return p.os == "linux" }

// environ makes the go command build a static binary for the platform.
func (p platform) environ() []string {
	return []string{"CGO_ENABLED=0", "GOOS=" + p.os, "GOARCH=" + p.arch}
}

// release describes one run of the program.
type release struct {
	source    string // the top of the checkout
	out       string
	version   string
	platforms []platform
	deb       bool
	image     bool
	publicCAs []byte    // for the image
	modified  time.Time // the time of every packed file
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	r, err := parseArgs(ctx, ".", os.Args[1:])
	if err == nil {
		err = r.write(ctx, os.Stdout)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// parseArgs checks the command line, so that a mistake is reported before the first slow build.
func parseArgs(ctx context.Context, source string, args []string) (*release, error) {
	r := &release{source: source}
	flags := flag.NewFlagSet("release", flag.ExitOnError)
	flags.StringVar(&r.version, "version", "", "the version, such as v1.2.3 (required)")
	flags.StringVar(&r.out, "out", "dist", "the directory to write to")
	flags.BoolVar(&r.deb, "deb", true, "write a Debian package for each Linux platform")
	flags.BoolVar(&r.image, "image", true, "write a container image of the Linux platforms, and the Helm chart")
	caBundle := flags.String("ca-bundle", "", "a PEM file with the CAs that the image trusts (default: the system's)")
	platforms := flags.String("platforms", defaultPlatforms, "the targets, separated by commas")
	_ = flags.Parse(args) // exits on an error
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q; see -help", flags.Arg(0))
	}
	if err := checkVersion(r.version); err != nil {
		return nil, err
	}
	for target := range strings.SplitSeq(*platforms, ",") {
		system, arch, _ := strings.Cut(target, "/")
		if system == "" || arch == "" {
			return nil, fmt.Errorf("-platforms: %q is not OS/ARCH, such as linux/amd64", target)
		}
		r.platforms = append(r.platforms, platform{system, arch})
	}
	if _, err := os.Stat(filepath.Join(source, "cmd", "millrace")); err != nil {
		return nil, fmt.Errorf("run this at the top of a checkout of Millrace: %w", err)
	}

	var err error
	r.image = r.image && slices.ContainsFunc(r.platforms, platform.isLinux)
	if r.image {
		r.publicCAs, err = readPublicCAs(*caBundle)
		if err != nil {
			return nil, fmt.Errorf("-ca-bundle: %w", err)
		}
	}

	r.modified, err = sourceTime(ctx, source)
	return r, err
}

// sourceTime returns the time to give to packed files. A source tree without git gets the present.
func sourceTime(ctx context.Context, source string) (time.Time, error) {
	text := os.Getenv("SOURCE_DATE_EPOCH")
	if text == "" {
		var err error
		if text, err = output(ctx, source, nil, "git", "log", "-1", "--format=%ct"); err != nil {
			return time.Now().UTC().Truncate(time.Second), nil
		}
	}
	seconds, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("SOURCE_DATE_EPOCH is %q, want seconds since 1970", text)
	}
	return time.Unix(seconds, 0).UTC(), nil
}

// write builds every artifact and prints its path to progress. The checksum file is removed first
// and written last, so a directory that has one holds a complete release.
func (r *release) write(ctx context.Context, progress io.Writer) error {
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	sumsPath := filepath.Join(r.out, checksumFile)
	if err := os.Remove(sumsPath); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	var sums bytes.Buffer
	image := newOCILayout(r.modified)
	for _, p := range r.platforms {
		artifacts, err := r.build(ctx, p, image)
		if err != nil {
			return fmt.Errorf("%s/%s: %w", p.os, p.arch, err)
		}
		if err := r.save(artifacts, &sums, progress); err != nil {
			return err
		}
	}

	if r.image {
		artifacts, err := r.imageAndChart(image)
		if err != nil {
			return err
		}
		if err := r.save(artifacts, &sums, progress); err != nil {
			return err
		}
	}

	if err := os.WriteFile(sumsPath, sums.Bytes(), 0o644); err != nil {
		return err
	}
	fmt.Fprintln(progress, sumsPath)
	return nil
}

// save writes artifacts, and prints their checksums to sums and their paths to progress.
func (r *release) save(artifacts []file, sums, progress io.Writer) error {
	for _, a := range artifacts {
		path := filepath.Join(r.out, a.name)
		if err := os.WriteFile(path, a.data, 0o644); err != nil {
			return err
		}
		fmt.Fprintf(sums, "%x  %s\n", sha256.Sum256(a.data), a.name)
		fmt.Fprintln(progress, path)
	}
	return nil
}

// build compiles the broker for one platform and returns its archive and its package, if any. It
// adds a Linux platform to the image.
func (r *release) build(ctx context.Context, p platform, image *ociLayout) ([]file, error) {
	stage, err := os.MkdirTemp("", "millrace-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(stage)

	if err := r.stage(ctx, p, stage); err != nil {
		return nil, err
	}
	archive, err := r.archive(p, stage)
	if err != nil {
		return nil, err
	}

	if p.isLinux() && r.image {
		layer, err := r.imageLayer(stage)
		if err != nil {
			return nil, err
		}
		if err := image.addImage(p, layer, imageRunConfig); err != nil {
			return nil, err
		}
	}

	if !p.isLinux() || !r.deb {
		return []file{archive}, nil
	}
	deb, err := r.debianPackage(ctx, p, stage)
	return []file{archive, deb}, err
}

// imageAndChart returns the image, with the tag that the chart runs by default, and the chart.
func (r *release) imageAndChart(image *ociLayout) ([]file, error) {
	packed, err := image.pack(generate.Chart{Version: r.version}.ImageTag())
	if err != nil {
		return nil, err
	}

	chart, err := r.packedChart()
	if err != nil {
		return nil, err
	}
	return []file{{"millrace_" + fileVersion(r.version) + ".oci.tar", packed}, chart}, nil
}

// stage fills dir with the content of an archive: the binary, the licenses and the manual.
func (r *release) stage(ctx context.Context, p platform, dir string) error {
	ldflags := "-s -w -X " + module + "/cmd/internal/cli.version=" + r.version
	_, err := output(ctx, r.source, p.environ(),
		"go", "build", "-trimpath", "-buildvcs=false", "-ldflags", ldflags, "-o", dir, mainPackage)
	if err != nil {
		return err
	}
	notices, err := thirdPartyNotices(ctx, r.source, p)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, noticesFile), notices, 0o644); err != nil {
		return err
	}
	for _, name := range []string{"LICENSE", "README.md", "CHANGELOG.md"} {
		text, err := os.ReadFile(filepath.Join(r.source, name))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			return err
		}
	}
	return os.CopyFS(filepath.Join(dir, "docs"), os.DirFS(filepath.Join(r.source, "docs")))
}

// output runs a command in dir with additional environment variables and returns its standard
// output. The error quotes its standard error.
func output(ctx context.Context, dir string, environ []string, line ...string) (string, error) {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stderr = dir, slices.Concat(os.Environ(), environ), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(line, " "), err, &stderr)
	}
	return string(out), nil
}
