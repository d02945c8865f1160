package testpostgres

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// loginRules is the servers' pg_hba.conf.
const loginRules = "host all,replication " + Superuser + " 127.0.0.1/32 trust\n" +
	"host all,replication all samenet scram-sha-256\n"

// template is the first data directory that initdb has made for this process. Writing it again
// takes a small part of initdb's time.
var template struct {
	sync.Mutex
	entries []entry
}

// entry is a file or directory within a data directory.
type entry struct {
	path    string
	isDir   bool
	content []byte
}

// Reinitialize replaces the server by an empty one with another system identifier, on the same port.
func (s *Server) Reinitialize() {
	s.t.Helper()
	s.Crash()
	s.must(os.RemoveAll(s.dataDir()))

	s.initdb()
	s.Restart()
}

func (s *Server) initdb() {
	s.t.Helper()
	s.run("initdb", "--pgdata=data", "--username="+Superuser, "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync")
	s.must(os.WriteFile(filepath.Join(s.dataDir(), "pg_hba.conf"), []byte(loginRules), 0o600))
}

// copyTemplate creates the server's data directory.
func (s *Server) copyTemplate() {
	s.t.Helper()
	template.Lock()
	defer template.Unlock()

	if template.entries == nil {
		// This is the first server, so its directory becomes the template.
		s.initdb()
		template.entries = s.readDataDir()
		return
	}

	s.writeDataDir(template.entries)
}

// Backup restarts the server, and meanwhile copies its files, as a snapshot of its disk would. Unlike
// a base backup, that includes its slots. restore replaces the server by that copy.
func (s *Server) Backup() (restore func()) {
	s.t.Helper()
	s.Stop()
	entries := s.readDataDir()
	s.Restart()

	return func() {
		s.Crash()
		s.must(os.RemoveAll(s.dataDir()))
		s.writeDataDir(entries)
		s.Restart()
	}
}

func (s *Server) writeDataDir(entries []entry) {
	s.t.Helper()
	for _, e := range entries {
		path := filepath.Join(s.dataDir(), e.path)
		if e.isDir {
			s.must(os.Mkdir(path, 0o700))
		} else {
			s.must(os.WriteFile(path, e.content, 0o600))
		}
		s.must(s.account.own(path))
	}
}

// readDataDir returns all entries, each directory before what it holds.
func (s *Server) readDataDir() []entry {
	s.t.Helper()
	tree := os.DirFS(s.dataDir())

	var entries []entry
	err := fs.WalkDir(tree, ".", func(path string, found fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		e := entry{path: path, isDir: found.IsDir()}
		if !e.isDir {
			e.content, err = fs.ReadFile(tree, path)
		}
		entries = append(entries, e)
		return err
	})
	s.must(err)
	return entries
}
