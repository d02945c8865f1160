// Package transfer has what the mirror, a backup and a restore share: requests to one [Cluster] with
// their retries, the user's [Selection], the settings that a copy gets, the reading and writing of
// groups' offsets, ACLs, quotas and schemas, and an [Error] that names its side and its remedy.
//
// The tools above it decide what is copied, and in which order. Package copier moves the records.
package transfer
