//go:build chart && linux

package charttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// containerSpec is what a new process needs to become a container.
type containerSpec struct {
	Root         string
	ReadOnlyRoot bool
	Mounts       []mount // a parent before what is mounted below it
	Network      string  // the path of the pod's network namespace
	Hostname     string
	User, Group  int
	Groups       []int
	Env, Command []string
}

type mount struct {
	Source, Target string
	ReadOnly       bool
}

// command returns the process of one of the pod's containers, with these arguments. When ctx ends it
// gets SIGTERM, and after the pod's grace period SIGKILL.
func (w *podWorker) command(ctx context.Context, c container, args []string) *exec.Cmd {
	image := w.kubelet.image
	spec := containerSpec{
		Root:         image.root,
		ReadOnlyRoot: c.SecurityContext.ReadOnlyRootFilesystem,
		Network:      w.network.path(),
		Hostname:     w.pod.Metadata.Name,
		Env:          slices.Clone(image.Config.Env),
		Command:      slices.Clone(image.Config.Entrypoint),
	}

	fmt.Sscanf(image.Config.User, "%d:%d", &spec.User, &spec.Group)
	security := w.pod.Spec.SecurityContext
	if security.RunAsUser != 0 {
		spec.User = security.RunAsUser
		spec.Group = 0 // a user whom the image does not know gets root's group
	}
	if security.FSGroup != 0 {
		spec.Groups = []int{security.FSGroup}
	}

	variables := variablesOf(w.pod, c)
	for name, value := range variables {
		spec.Env = append(spec.Env, name+"="+value)
	}
	for _, arg := range args {
		spec.Command = append(spec.Command, expand(arg, variables))
	}
	for _, m := range c.VolumeMounts {
		spec.Mounts = append(spec.Mounts, mount{w.volumes[m.Name], m.MountPath, m.ReadOnly})
	}

	encoded, _ := json.Marshal(spec) // it holds only texts and numbers
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Env = []string{containerVariable + "=" + string(encoded), "HOME=" + work}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS,
		Unshareflags: syscall.CLONE_NEWNS,
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Duration(w.pod.Spec.TerminationGracePeriodSeconds) * time.Second
	return cmd
}

// variablesOf returns the variables that a container's specification gives it.
func variablesOf(p pod, c container) map[string]string {
	fields := map[string]string{"metadata.name": p.Metadata.Name}
	for label, value := range p.Metadata.Labels {
		fields["metadata.labels['"+label+"']"] = value
	}

	variables := map[string]string{}
	for _, v := range c.Env {
		if field := v.ValueFrom.FieldRef.FieldPath; field != "" {
			variables[v.Name] = fields[field]
		} else {
			variables[v.Name] = expand(v.Value, variables)
		}
	}
	return variables
}

var reference = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// expand replaces $(NAME) and $$ as the kubelet does.
func expand(text string, variables map[string]string) string {
	return reference.ReplaceAllStringFunc(text, func(match string) string {
		if match == "$$" {
			return "$"
		}
		if value, known := variables[strings.Trim(match, "$()")]; known {
			return value
		}
		return match
	})
}

// becomeContainer replaces this process with the container's. It returns only with an error.
func becomeContainer(encoded string) error {
	var spec containerSpec
	if err := json.Unmarshal([]byte(encoded), &spec); err != nil {
		return err
	}

	// A network namespace belongs to a thread, and the program gets that of the thread that starts it.
	runtime.LockOSThread()
	network, err := os.Open(spec.Network)
	if err != nil {
		return err
	}
	if err := unix.Setns(int(network.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter the pod's network: %w", err)
	}
	if err := spec.mountAll(); err != nil {
		return err
	}

	err = errors.Join(
		unix.Sethostname([]byte(spec.Hostname)),
		unix.Chroot(spec.Root),
		unix.Chdir("/"),
		syscall.Setgroups(spec.Groups),
		syscall.Setgid(spec.Group),
		syscall.Setuid(spec.User),
	)
	if err != nil {
		return fmt.Errorf("enter the container: %w", err)
	}
	return unix.Exec("/usr/bin/"+spec.Command[0], spec.Command, spec.Env)
}

// mountAll mounts the volumes and /proc below the root, and then makes read-only what should be.
func (spec containerSpec) mountAll() error {
	mounts := slices.Concat([]mount{{spec.Root, "/", spec.ReadOnlyRoot}}, spec.Mounts)
	for _, m := range mounts {
		if err := spec.mount(m.Source, m.Target, "", unix.MS_BIND); err != nil {
			return err
		}
	}
	if err := spec.mount("proc", "/proc", "proc", 0); err != nil {
		return err
	}

	for _, m := range mounts {
		if !m.ReadOnly {
			continue
		}
		if err := spec.mount("", m.Target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY); err != nil {
			return err
		}
	}
	return nil
}

func (spec containerSpec) mount(source, target, fileSystem string, flags uintptr) error {
	path := filepath.Join(spec.Root, target)
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	if err := unix.Mount(source, path, fileSystem, flags, ""); err != nil {
		return fmt.Errorf("mount %s: %w", target, err)
	}
	return nil
}
