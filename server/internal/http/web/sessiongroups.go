package web

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// A cookie has a digest of each of a token's groups in place of its name. The names of 200 groups of
// Entra ID would take 11 KB, and nginx allows 4 KB for all headers of a response.
const digestBytes = 8

// packGroups returns the sorted digests of some groups and of their parents, one after the other.
func packGroups(clusterSecret []byte, groups []string) (packed []byte) {
	for _, digest := range acl.Digests(clusterSecret, groups) {
		packed = binary.BigEndian.AppendUint64(packed, digest)
	}
	return packed
}

// unpackGroups returns the groups of a session, whose signature the caller has checked.
func (s *Sessions) unpackGroups(of *session) principals.TokenGroups {
	groups := principals.TokenGroups{Unknown: of.GroupsUnknown, NoClaim: of.NoClaim}
	for packed := range slices.Chunk(of.digests, digestBytes) {
		groups.Digests = append(groups.Digests, binary.BigEndian.Uint64(packed))
	}
	return s.groups.Resolve(s.cluster.View(), groups)
}
