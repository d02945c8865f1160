//go:build chart && linux

package charttest

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

const (
	kubernetesVersion = "1.34.3"
	helmVersion       = "4.2.0"
	oldHelmVersion    = "3.15.1"
	etcdVersion       = "3.4.16"

	// releaseVersion never changes, so the build cache serves the packages that did not change either.
	releaseVersion = "0.99.0"
	repository     = "registry.example.com/millrace"
)

// The test binary runs in three roles, which these variables select. Without them it prepares.
const (
	workVariable      = "CHARTTEST_WORK"      // the directory that was prepared: run the tests
	containerVariable = "CHARTTEST_CONTAINER" // a containerSpec: become that container
)

var (
	work = os.Getenv(workVariable)
	node *kubelet
)

func TestMain(m *testing.M) {
	var err error
	switch {
	case os.Getenv(containerVariable) != "":
		err = becomeContainer(os.Getenv(containerVariable))
	case work == "":
		err = prepareAndRunIsolated()
	default:
		err = runTests(m)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// prepareAndRunIsolated does what needs the network, and then runs this program again without it.
func prepareAndRunIsolated() error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("namespaces and mounts need root, and this is user %d", os.Geteuid())
	}
	if err := installTools(); err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "charttest-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	release := exec.Command("go", "run", "./cmd/internal/release", "-version", "v"+releaseVersion,
		"-platforms", "linux/"+runtime.GOARCH, "-deb=false", "-out", filepath.Join(dir, "dist"))
	release.Dir = "../../.."
	if _, err := output(release); err != nil {
		return err
	}

	tests := exec.Command("/proc/self/exe", os.Args[1:]...)
	tests.Env = append(os.Environ(), workVariable+"="+dir)
	tests.Stdout = os.Stdout
	tests.Stderr = os.Stderr
	tests.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		Unshareflags: syscall.CLONE_NEWNS, // Go then makes all mounts private
		Pdeathsig:    syscall.SIGKILL,
	}
	runtime.LockOSThread() // Pdeathsig is sent when the starting thread ends
	return tests.Run()
}

// runTests starts the cluster and runs the tests. This is the first process of its namespace, so
// the kernel ends all others when it exits.
func runTests(m *testing.M) error {
	if err := setUpNode(); err != nil {
		return err
	}
	image, err := unpackImage(filepath.Join(work, "dist", "millrace_"+releaseVersion+".oci.tar"), filepath.Join(work, "rootfs"))
	if err != nil {
		return err
	}
	api, err := startControlPlane()
	if err != nil {
		return err
	}

	node = newKubelet(api, image)
	go node.run()
	m.Run()
	return nil
}

// toolDir is where a set of conda-forge's packages is installed, in the user's cache.
func toolDir(name string) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		log.Fatal(err)
	}
	return filepath.Join(cache, "millrace", name)
}

var (
	tools   = toolDir("kubernetes-" + kubernetesVersion + "-helm-" + helmVersion + "-etcd-" + etcdVersion)
	oldHelm = toolDir("helm-" + oldHelmVersion)
)

func installTools() error {
	for dir, packages := range map[string][]string{
		tools: {
			"kubernetes-server=" + kubernetesVersion, "kubernetes-client=" + kubernetesVersion,
			"kubernetes-helm=" + helmVersion, "etcd=" + etcdVersion,
		},
		oldHelm: {"kubernetes-helm=" + oldHelmVersion},
	} {
		if _, err := os.Stat(filepath.Join(dir, "bin", "helm")); err == nil {
			continue
		}
		args := append([]string{"create", "-qy", "-p", dir, "-c", "conda-forge"}, packages...)
		if _, err := output(exec.Command("micromamba", args...)); err != nil {
			return err
		}
	}
	return nil
}

// tool returns a command that knows no kubeconfig and no settings but the test's own.
func tool(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(dir, "bin", name), args...)
	cmd.Env = []string{"HOME=" + work, "KUBECONFIG=" + filepath.Join(work, "kubeconfig")}
	return cmd
}

// output runs a command and returns its standard output. The error quotes its standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return string(out), nil
}
