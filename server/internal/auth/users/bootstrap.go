package users

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// retryPause is the pause after the metadata group has failed to apply the bootstrap user.
const retryPause = 100 * time.Millisecond

// RunBootstrap applies the bootstrap file as soon as the cluster allows, and returns then or when
// ctx ends. The view must have caught up. It closes settled once clients need not wait for it: the
// file is applied, or an operator has to act first, through a listener.
func (s *Service) RunBootstrap(ctx context.Context, settled chan<- struct{}) {
	settle := func() {
		if settled != nil {
			close(settled)
			settled = nil
		}
	}
	defer settle()
	changed := make(chan struct{}, 1)
	defer s.config.Cluster.WatchMetadata(changed)()
	for logged := ""; ; {
		view := s.config.Cluster.View()
		var retry <-chan time.Time
		switch obstacle := s.obstacle(view); {
		case obstacle == "":
			err := s.ApplyBootstrap(ctx)
			if err == nil {
				return
			}
			if rejected, ok := errors.AsType[*metadata.Refusal](err); ok && rejected.Code != metadata.Fenced {
				s.config.Logger.Error("the cluster rejects --bootstrap-user-file", "err", rejected.Detail)
				return
			}
			retry = time.After(retryPause)
		case obstacle != logged:
			logged = obstacle
			s.config.Logger.Warn("--bootstrap-user-file is not applied yet", "reason", obstacle)
			settle()
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-retry:
		}
	}
}

// obstacle says why no user can be made now, or returns "".
func (s *Service) obstacle(view *metadata.View) string {
	if failure := s.checkRPC(); failure != nil {
		return failure.Message
	}
	return ""
}

// ApplyBootstrap makes the superuser of the bootstrap file, unless there is no file, the cluster
// does not allow it yet, or has applied the same content before.
func (s *Service) ApplyBootstrap(ctx context.Context) error {
	b, view := s.config.Bootstrap, s.config.Cluster.View()
	if b == nil || s.obstacle(view) != "" {
		return nil
	}
	fingerprint, err := b.fingerprint(view.ClusterID())
	if err != nil {
		return err
	}
	if view.Bootstrapped(fingerprint) {
		s.config.Logger.Info("--bootstrap-user-file was applied before, and changes nothing; to reset the password, put a new one there", "user", b.Name)
		return nil
	}

	// The switch comes first, so that no crash leaves a user without it.
	if b.Enforces && isNew(view) {
		enforce := &metadata.SetSwitches{Switches: metadata.Switches{Authorizer: metadata.AuthorizerEnforce}, OnlyStricter: true}
		if _, err := s.config.Cluster.Change(ctx, enforce); err != nil {
			return err
		}
	}

	index, err := s.commit(ctx, &metadata.BootstrapUser{Fingerprint: fingerprint, Name: b.Name, Credentials: b.Credentials}, true)
	if err != nil {
		return err
	}
	s.config.Cluster.AwaitApplied(ctx, index)
	s.config.Logger.Info("--bootstrap-user-file has made a superuser", "user", b.Name)
	if s.config.Bootstrapped != nil {
		s.config.Bootstrapped(b.Name)
	}
	return nil
}

// isNew reports whether a cluster has never had a user or a mode of the authorizer, and has no topics of
// clients. Enforcing ACLs then locks out nobody who was at work.
func isNew(view *metadata.View) bool {
	if view.UsersVersion() > 0 || view.SwitchesVersion() > 0 {
		return false
	}

	for topic := range view.Topics() {
		if !strings.HasPrefix(topic.Name, "__") {
			return false
		}
	}
	return true
}
