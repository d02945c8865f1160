package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// credential returns a valid credential of which every byte is fill.
func credential(m Mechanism, fill byte) Credential {
	key := bytes.Repeat([]byte{fill}, m.KeySize())
	return Credential{Mechanism: m, Iterations: MinIterations, Salt: key[:8], StoredKey: key, ServerKey: key}
}

func alterUser(change UserChange) *AlterUsers { return &AlterUsers{Changes: []UserChange{change}} }

func newUser(name string, mark Mark) *AlterUsers {
	return alterUser(UserChange{Name: name, Set: []Credential{credential(ScramSHA256, 1)}, Superuser: mark})
}

var (
	someACL    = ACL{ResourceType: 2, PatternType: 3, Resource: "orders", Principal: "User:alice", Host: "*", Operation: 4, Permission: 3}
	someEntity = QuotaEntity{User: QuotaName{Set: true, Name: "alice"}, ClientID: QuotaName{Set: true, Default: true}}
)

// securityCommands are the golden commands of SecurityLevel. Applied in the order of their names,
// they fill every table.
var securityCommands = map[string]Command{
	"alter_quotas": &AlterQuotas{Entity: someEntity, Set: map[string]float64{"a": 1.5, "b": 1024}, Remove: []string{"c"}},
	"alter_users": &AlterUsers{KeepSuperuser: true, Changes: []UserChange{
		{Name: "alice", Set: []Credential{credential(ScramSHA512, 2), credential(ScramSHA256, 1)}, Superuser: SetMark, MustBeNew: true},
		{Name: "alice", Remove: []Mechanism{ScramSHA256}, MustExist: true}}},
	"bootstrap_user": &BootstrapUser{Fingerprint: Fingerprint{1, 31: 2}, Name: "admin", Credentials: []Credential{credential(ScramSHA256, 3)}},
	"cluster_secret": &SetClusterSecret{Secret: Secret{7, 31: 8}},
	"create_acls":    &CreateACLs{ACLs: []ACL{someACL, {Resource: "other"}}},
	"delete_acls":    &DeleteACLs{ACLs: []ACL{{Resource: "other"}}},
	"revoke_serials": &RevokeSerials{Add: []string{"1f", "a0"}, Remove: []string{"2"}},
	"set_listeners":  &SetListeners{Node: 1, Listeners: []Listener{{"IN", "PLAINTEXT", "a:1"}, {"OUT", "SASL_SSL", "b:2"}}},
	"set_switches":   &SetSwitches{Switches: Switches{AuthorizerEnforce, true}, OnlyStricter: true, Restores: 5},
}

func init() { maps.Copy(goldenCommands, securityCommands) }

// secure is a cluster of broker 1 at SecurityLevel.
func secure(t *testing.T) *machine {
	m := newMachine(t)
	m.want(OK, &SetLevel{Level: SecurityLevel})
	r := register(1)
	r.Version = JoinVersion("0.2.0", SecurityLevel)
	m.want(OK, r)
	return m
}

// Trap 14: below the level nothing is encoded that would stop an earlier release.
func TestSecurityNeedsItsLevel(t *testing.T) {
	m := newMachine(t)
	m.want(OK, &SetLevel{Level: SecurityLevel - 1})
	for _, cmd := range securityCommands {
		_, err := m.View().EncodeCommand(Origin{}, cmd)
		wantRefusal(t, err, LevelTooLow, "millrace cluster upgrade finalize")
		m.want(LevelTooLow, cmd)
	}
}

func TestSnapshotOfSecurity(t *testing.T) {
	m := secure(t)
	for _, name := range slices.Sorted(maps.Keys(securityCommands)) {
		m.want(OK, securityCommands[name])
	}
	m.want(OK, &SetClusterSecret{Secret: Secret{9}})
	v, err := ReadSnapshot(bytes.NewReader(golden(t, "snapshot_v12", m.bytes())))
	if err != nil {
		t.Fatal(err)
	}
	alice, _ := v.User("alice")
	for _, pair := range [][2]any{
		{alice, &User{Name: "alice", Superuser: true, Credentials: []Credential{credential(ScramSHA512, 2)}, Created: 4}},
		{v.HasSuperuser() && v.Bootstrapped(Fingerprint{1, 31: 2}) && v.Revoked("001f"), true},
		{v.ClusterSecret(), []byte{7, 31: 8}},
		{slices.Collect(v.ACLs()), []ACL{someACL}},
		{maps.Collect(v.Quotas()), map[QuotaEntity]map[string]float64{someEntity: {"a": 1.5, "b": 1024}}},
		{slices.Collect(v.RevokedSerials()), []string{"1f", "a0"}},
		{v.Listeners(1), []Listener{{"IN", "PLAINTEXT", "a:1"}, {"OUT", "SASL_SSL", "b:2"}}},
		{v.Switches(), Switches{AuthorizerEnforce, true}},
		{[]uint64{v.QuotasVersion(), v.UsersVersion(), v.ACLsVersion(), v.RevokedVersion(), v.SwitchesVersion()}, []uint64{3, 5, 8, 9, 5}},
	} {
		if diff := cmp.Diff(pair[1], pair[0]); diff != "" {
			t.Errorf("(-want +restored):\n%s", diff)
		}
	}
	m.want(OK, &UnregisterBroker{Node: 1, Incarnation: register(1).Incarnation})
	if m.View().Listeners(1) != nil {
		t.Error("an unregistered broker has listeners")
	}
}

func TestSuperusersAreGuarded(t *testing.T) {
	m := secure(t)
	m.want(OK, newUser("root", SetMark))
	for _, cmd := range []*AlterUsers{newUser("root", KeepMark), newUser("root", ClearMark), newUser("eve", SetMark)} {
		cmd.Unprivileged = true
		m.want(NeedsSuperuser, cmd)
	}
	for _, change := range []UserChange{{Name: "root", Superuser: ClearMark}, {Name: "root", Remove: []Mechanism{ScramSHA256}}} {
		m.want(LastSuperuser, &AlterUsers{KeepSuperuser: true, Changes: []UserChange{change}})
	}
	m.want(OK, &AlterUsers{KeepSuperuser: true, Changes: append(newUser("root", ClearMark).Changes, newUser("next", SetMark).Changes...)})
}

func TestBootstrapUserTakesEffectOnce(t *testing.T) {
	m := secure(t)
	first := &BootstrapUser{Fingerprint: Fingerprint{1}, Name: "admin", Credentials: []Credential{credential(ScramSHA256, 1)}}
	m.want(OK, first)
	m.want(OK, alterUser(UserChange{Name: "admin", Set: []Credential{credential(ScramSHA256, 2)}, Superuser: ClearMark}))
	before, _ := m.View().User("admin")
	m.want(OK, first)
	if now, _ := m.View().User("admin"); now != before {
		t.Error("the same content has changed the user again")
	}
	m.want(OK, &BootstrapUser{Fingerprint: Fingerprint{2}, Name: "admin", Credentials: []Credential{credential(ScramSHA512, 3)}})
	now, _ := m.View().User("admin")
	if diff := cmp.Diff(&User{"admin", true, []Credential{credential(ScramSHA512, 3)}, before.Created}, now); diff != "" {
		t.Errorf("a lost password must not stay valid for another mechanism (-want +got):\n%s", diff)
	}
}

func TestSetSwitches(t *testing.T) {
	m := secure(t)
	for i, step := range []struct {
		cmd     SetSwitches
		want    Switches
		version uint64
	}{
		{SetSwitches{Switches: Switches{AuthorizerEnforce, false}}, Switches{AuthorizerEnforce, false}, 1},
		{SetSwitches{Switches: Switches{AuthorizerOff, true}, OnlyStricter: true}, Switches{AuthorizerEnforce, true}, 2},
		{SetSwitches{}, Switches{AuthorizerOff, true}, 3},
		{SetSwitches{Switches: Switches{AuthorizerEnforce, false}, Restores: 3}, Switches{AuthorizerOff, true}, 3},
		{SetSwitches{Switches: Switches{AuthorizerLog, false}, Restores: 7}, Switches{AuthorizerLog, true}, 7},
		{SetSwitches{Restores: 8}, Switches{AuthorizerLog, true}, 8},
	} {
		m.want(OK, &step.cmd)
		if v := m.View(); v.Switches() != step.want || v.SwitchesVersion() != step.version {
			t.Fatalf("step %d: %v at version %d, want %v at %d", i, v.Switches(), v.SwitchesVersion(), step.want, step.version)
		}
	}
}

func TestSecurityLimits(t *testing.T) {
	long := strings.Repeat("x", 1025)
	v := secure(t).View()
	for _, cmd := range []Command{
		newUser("", KeepMark), newUser(long[:256], KeepMark), newUser("a\nb", KeepMark), newUser("\xff", KeepMark),
		newUser("ANONYMOUS", KeepMark), newUser("*", KeepMark), newUser("a", 3),
		alterUser(UserChange{Name: "a", Set: []Credential{{Mechanism: ScramSHA256, Iterations: MinIterations, Salt: []byte{1}}}}),
		&BootstrapUser{Name: "a"}, &CreateACLs{ACLs: []ACL{{Host: long}}}, &RevokeSerials{Add: []string{"xyz"}},
		&AlterQuotas{}, &AlterQuotas{Entity: QuotaEntity{IP: QuotaName{Name: "a"}}},
		&AlterQuotas{Entity: someEntity, Set: map[string]float64{"a": math.NaN()}},
		&SetListeners{Node: 1, Listeners: make([]Listener, MaxListeners+1)},
	} {
		wantRefusal(t, v.Try(cmd), Malformed, "")
	}
	users, revoke := new(AlterUsers), new(RevokeSerials)
	for i := range MaxUsers + 1 {
		users.Changes, revoke.Add = append(users.Changes, newUser(fmt.Sprint(i), KeepMark).Changes...), append(revoke.Add, fmt.Sprint(i))
	}
	wantRefusal(t, v.Try(users), LimitReached, "10000 users")
	wantRefusal(t, v.Try(revoke), LimitReached, "500 certificates")
	wantRefusal(t, v.Try(&RevokeSerials{Add: revoke.Add[:MaxRevoked]}), OK, "")
}

// S17
func TestSecretsPrintAsRedacted(t *testing.T) {
	m := secure(t)
	secret := &SetClusterSecret{Secret: Secret(bytes.Repeat([]byte{'Z'}, 32))}
	alter := alterUser(UserChange{Name: "a", Set: []Credential{credential(ScramSHA256, 'Z')}})
	m.want(OK, secret)
	m.want(OK, alter)
	user, _ := m.View().User("a")
	var out bytes.Buffer
	for _, value := range []any{secret, alter, user} {
		fmt.Fprintf(&out, "%v %+v %#v %s %d %x", value, value, value, value, value, value)
		text, _ := json.Marshal(value)
		out.Write(text)
		slog.New(slog.NewTextHandler(&out, nil)).Info("", "value", value)
		slog.New(slog.NewJSONHandler(&out, nil)).Info("", "value", value)
	}
	fmt.Fprintf(&out, "%+v", m.View())
	for _, spelling := range []string{"ZZZZ", "90 90", "90,90", "5a5a5a5a", "0x5a, 0x5a", "Wlpa"} {
		if strings.Contains(out.String(), spelling) {
			t.Errorf("the output has %q:\n%s", spelling, &out)
		}
	}
}

// securityModel is the tables as plain maps.
type securityModel struct {
	users   map[string]modelUser
	acls    map[ACL]bool
	quotas  map[QuotaEntity]map[string]float64
	revoked map[string]bool
}

type modelUser struct {
	fills     [3]byte // by mechanism; 0 for none
	superuser bool
	created   uint64
}

// step draws a command, applies it to the model, and returns the code that it must get.
func (s *securityModel) step(r *rapid.T, index uint64) (Command, Code) {
	name := rapid.SampledFrom([]string{"a", "ab", "b"}).Draw(r, "name")
	add, n := rapid.Bool().Draw(r, "add"), rapid.ByteRange(1, 2).Draw(r, "n")
	switch rapid.IntRange(0, 4).Draw(r, "table") {
	case 0:
		acl := ACL{Resource: name, Principal: "abb"[len(name):], Operation: int8(n)} // the texts run into each other
		if s.acls[acl] = true; add {
			return &CreateACLs{ACLs: []ACL{acl}}, OK
		}
		delete(s.acls, acl)
		return &DeleteACLs{ACLs: []ACL{acl}}, OK
	case 1:
		entity := QuotaEntity{User: QuotaName{Set: true, Name: name}, ClientID: QuotaName{Set: n == 1, Default: n == 1}}
		if s.quotas[entity] = map[string]float64{"k": float64(index)}; add {
			return &AlterQuotas{Entity: entity, Set: s.quotas[entity]}, OK
		}
		delete(s.quotas, entity)
		return &AlterQuotas{Entity: entity, Remove: []string{"k"}}, OK
	case 2:
		if s.revoked[name] = true; add {
			return &RevokeSerials{Add: []string{"00" + strings.ToUpper(name)}}, OK
		}
		delete(s.revoked, name)
		return &RevokeSerials{Remove: []string{name}}, OK
	}
	user, exists := s.users[name]
	change := UserChange{Name: name, Superuser: Mark(rapid.IntRange(0, 2).Draw(r, "mark"))}
	if add {
		change.Set, user.fills[n] = []Credential{credential(Mechanism(n), byte(index))}, byte(index)
	} else if change.Remove = []Mechanism{Mechanism(n)}; user.fills[n] == 0 {
		return alterUser(change), UnknownCredential
	} else {
		user.fills[n] = 0
	}
	if !exists {
		user.created = index
	}
	user.superuser = change.Superuser == SetMark || user.superuser && change.Superuser == KeepMark
	if s.users[name] = user; user.fills == [3]byte{} {
		delete(s.users, name)
	}
	return alterUser(change), OK
}

func modelOf(v *View) securityModel {
	s := securityModel{map[string]modelUser{}, map[ACL]bool{}, maps.Collect(v.Quotas()), map[string]bool{}}
	for u := range v.Users() {
		user := modelUser{superuser: u.Superuser, created: u.Created}
		for _, c := range u.Credentials {
			user.fills[c.Mechanism] = c.StoredKey[0]
		}
		s.users[u.Name] = user
	}
	for acl := range v.ACLs() {
		s.acls[acl] = true
	}
	for serial := range v.RevokedSerials() {
		s.revoked[serial] = true
	}
	return s
}

// S10: the tables equal a model of plain maps, also across snapshots, and each version changes with
// its table.
func TestSecurityAgainstAModel(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		m := secure(t)
		model := modelOf(m.View())
		for range rapid.IntRange(1, 30).Draw(r, "steps") {
			old := m.View()
			cmd, want := model.step(r, m.index+1)
			if got := m.do(cmd); got.Code != want {
				r.Fatalf("%+v: %v, want %v", cmd, got, want)
			}
			if rapid.IntRange(0, 4).Draw(r, "restore") == 0 {
				if err := m.Restore(bytes.NewReader(m.bytes())); err != nil {
					r.Fatal(err)
				}
			}
			v := m.View()
			before, got := modelOf(old), modelOf(v)
			superuser := slices.ContainsFunc(slices.Collect(maps.Values(model.users)), func(u modelUser) bool { return u.superuser })
			if fmt.Sprint(got) != fmt.Sprint(model) || v.HasSuperuser() != superuser {
				r.Fatalf("after %+v: %v (a superuser: %v), want %v", cmd, got, v.HasSuperuser(), model)
			}
			if !maps.Equal(before.users, got.users) && old.UsersVersion() == v.UsersVersion() ||
				!maps.Equal(before.acls, got.acls) && old.ACLsVersion() == v.ACLsVersion() ||
				!maps.Equal(before.revoked, got.revoked) && old.RevokedVersion() == v.RevokedVersion() ||
				!maps.EqualFunc(before.quotas, got.quotas, maps.Equal) && old.QuotasVersion() == v.QuotasVersion() {
				r.Fatalf("%+v has changed a table and not its version", cmd)
			}
		}
	})
}

func FuzzParseSerial(f *testing.F) {
	for text, want := range map[string]string{"1F": "1f", "serial=0A1B\n": "a1b", "0a:1b": "a1b", "0x00": "0", "": "", "-1": "", "1 2": ""} {
		if got, _ := ParseSerial(text); got != want {
			f.Errorf("%q is read as %q, want %q", text, got, want)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		serial, err := ParseSerial(text)
		if again, _ := ParseSerial(serial); err == nil && (again != serial || strings.Contains(serial, ",")) {
			t.Errorf("%q is read as %q, and that as %q", text, serial, again)
		}
	})
}
