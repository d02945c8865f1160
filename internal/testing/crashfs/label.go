package crashfs

// SetLabel keeps a number with a file, as an extended attribute does. It survives a crash, and no
// Fault hits it.
func (m *Mount) SetLabel(name string, label uint32) error {
	return m.withInode(name, func(node *inode) { node.label = &label })
}

// Label returns what SetLabel has kept.
func (m *Mount) Label(name string) (label uint32, found bool) {
	var kept *uint32
	err := m.withInode(name, func(node *inode) { kept = node.label })
	if err != nil || kept == nil {
		return 0, false
	}
	return *kept, true
}

// withInode calls use with a file under FS.mu, unless the mount's boot has ended.
func (m *Mount) withInode(name string, use func(*inode)) error {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if m.disk.boot != m.boot {
		return ErrCrashed
	}

	node, err := m.disk.file(name)
	if err == nil {
		use(node)
	}
	return err
}
