//go:build chart && linux

package charttest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// prepareVolumes makes a directory for each of the pod's volumes, or brings it up to date.
func (w *podWorker) prepareVolumes() (map[string]string, error) {
	dirs := map[string]string{}
	for _, v := range w.pod.Spec.Volumes {
		var err error
		dir := filepath.Join(w.dir, v.Name)
		switch {
		case v.PersistentVolumeClaim != nil:
			dir, err = w.prepareClaim(v.PersistentVolumeClaim.ClaimName)
		case v.Secret != nil:
			err = w.prepareSecret(dir, v.Secret)
		case v.ConfigMap != nil:
			err = w.prepareConfigMap(dir, v.ConfigMap)
		default:
			err = errors.New("the test knows no volume of this kind")
		}
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		dirs[v.Name] = dir
	}
	return dirs, nil
}

func (w *podWorker) get(resource, name string, into any) error {
	return w.kubelet.api.get("/api/v1/namespaces/"+w.pod.Metadata.Namespace+"/"+resource+"/"+name, into)
}

// prepareClaim returns the directory of a claim. Like a new ext4 volume it belongs to root and has a
// lost+found, and only fsGroup makes it writable.
func (w *podWorker) prepareClaim(name string) (string, error) {
	var claim struct{ Metadata objectMeta }
	if err := w.get("persistentvolumeclaims", name, &claim); err != nil {
		return "", err
	}

	dir := filepath.Join(work, "claims", claim.Metadata.UID)
	if err := os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700); err != nil {
		return "", err
	}

	group := w.pod.Spec.SecurityContext.FSGroup
	return dir, errors.Join(os.Chown(dir, 0, group), os.Chmod(dir, fs.ModeSetgid|0o775))
}

func (w *podWorker) prepareSecret(dir string, p *projection) error {
	var secret struct{ Data map[string][]byte }
	err := w.get("secrets", p.SecretName, &secret)
	if err != nil && p.Optional {
		return os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return err
	}
	return p.write(dir, secret.Data)
}

func (w *podWorker) prepareConfigMap(dir string, p *projection) error {
	var configMap struct{ Data map[string]string }
	if err := w.get("configmaps", p.Name, &configMap); err != nil {
		return err
	}

	data := map[string][]byte{}
	for key, text := range configMap.Data {
		data[key] = []byte(text)
	}
	return p.write(dir, data)
}

// write lays out a volume as the kubelet does: the names are links through ..data, which is a link
// to the current version.
func (p *projection) write(dir string, data map[string][]byte) error {
	files, err := p.files(data)
	if err != nil {
		return err
	}

	version := fmt.Sprintf("..%x", sha256.Sum256(fmt.Append(nil, files)))
	if current, _ := os.Readlink(filepath.Join(dir, "..data")); current == version {
		return nil
	}

	for name, content := range files {
		path := filepath.Join(dir, version, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return err
		}

		top, _, _ := strings.Cut(name, "/")
		err := os.Symlink("..data/"+top, filepath.Join(dir, top))
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}

	next := filepath.Join(dir, "..next")
	if err := os.Symlink(version, next); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(dir, "..data"))
}

// files returns the selected keys by their paths.
func (p *projection) files(data map[string][]byte) (map[string][]byte, error) {
	if len(p.Items) == 0 {
		return data, nil
	}

	files := map[string][]byte{}
	for _, item := range p.Items {
		content, found := data[item.Key]
		if !found {
			return nil, fmt.Errorf("there is no key %s", item.Key)
		}
		files[item.Path] = content
	}
	return files, nil
}
