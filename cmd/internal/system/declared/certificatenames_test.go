package declared

import (
	"fmt"
	"strings"
	"testing"
)

func aclOf(principal string) string {
	return "acls:\n- operations: read\n  topics: a\n  principal: " + principal
}

func TestACertificatesNameIsNotSplit(t *testing.T) {
	for _, text := range []string{
		aclOf("[CN=app,OU=eng,O=Acme]"),
		aclOf("[ann, User:cn=app, ou=eng]"),
		aclOf("[CN=app,CN=Users,DC=acme]"),
		aclOf(`[CN=Doe\, Jo]`),
		"acls: [{principal: CN=app,OU=eng, operations: read, topics: a}]",
		"quotas: [{user: CN=app,OU=eng, producer_byte_rate: 1}]",
	} {
		_, err := load(text)
		if !strings.Contains(fmt.Sprint(err), "whole name in quotes") {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestListsOfCertificatesAreAccepted(t *testing.T) {
	for principal, want := range map[string]int{
		"CN=app,OU=eng,O=Acme":      1,
		`["CN=app,OU=eng,O=Acme"]`:  1,
		"[CN=app, CN=web, ann]":     3,
		`["CN=app", 'UID=web']`:     2,
		"\n  - CN=app\n  - UID=web": 2,
	} {
		if got := len(mustLoad(t, aclOf(principal)).ACLs); got != want {
			t.Errorf("%s gives %d ACLs, want %d", principal, got, want)
		}
	}
}
