package store

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

// This file is about the rules of a bucket that work against an archive.

// isCold reports whether objects of a storage class must be restored before they can be read.
func isCold(class string, atGoogle bool) bool {
	switch strings.ToUpper(class) {
	case "GLACIER", "DEEP_ARCHIVE", "COLDARCHIVE", "DEEPCOLDARCHIVE":
		return true
	case "ARCHIVE":
		// Google serves its class of this name at once. Alibaba and Tencent do not.
		return !atGoogle
	}
	return false
}

// KeepsDeleted reports whether a store keeps the deleted objects of a directory for good, as a bucket
// does that has versioning and no rule that expires old versions. It knows of versioning from the last
// deletion, or at Azure the last upload. An error means that the bucket has versioning, and that its rules
// cannot be read.
func KeepsDeleted(ctx context.Context, s Store, dir string) (bool, error) {
	c, isContainer := s.(*container)
	if isContainer && c.versioned.Load() {
		return false, errors.New("the keys for Azure's blobs cannot read the storage account's lifecycle rules")
	}

	b, isBucket := s.(*bucket)
	if !isBucket || !b.transport.versioned.Load() {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(ctx, firstTimeout)
	defer cancel()

	rules, err := b.client.GetBucketLifecycle(ctx, b.name)
	if storeCode(err) == "NoSuchLifecycleConfiguration" {
		return true, nil
	}
	if err != nil {
		return false, errors.New("read the bucket's lifecycle rules: " + quote(err))
	}

	expires := slices.ContainsFunc(rules.Rules, func(r lifecycle.Rule) bool { return expiresVersions(r, b.prefix+dir) })
	return !expires, nil
}

// expiresVersions reports whether a rule deletes all noncurrent versions below a prefix.
func expiresVersions(r lifecycle.Rule, prefix string) bool {
	expiration := r.NoncurrentVersionExpiration
	filter := r.RuleFilter

	switch {
	case r.Status != "Enabled", expiration.IsDaysNull():
		return false

	case expiration.NewerNoncurrentVersions > 0:
		// It spares some versions of each object, and ours have only one.
		return false

	case !filter.Tag.IsEmpty(), len(filter.And.Tags) > 0:
		// Our objects have no tags.
		return false

	case max(filter.ObjectSizeLessThan, filter.ObjectSizeGreaterThan, filter.And.ObjectSizeLessThan, filter.And.ObjectSizeGreaterThan) > 0:
		return false
	}

	// A rule has its prefix in one of three places.
	return strings.HasPrefix(prefix, r.Prefix+filter.Prefix+filter.And.Prefix)
}
