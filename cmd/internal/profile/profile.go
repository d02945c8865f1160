// Package profile reads and changes the file in which a user keeps clusters by name:
//
//	current: prod
//	profiles:
//	  prod:
//	    description: the shop
//	    brokers: [10.0.0.1:9092, 10.0.0.2:9092]
//	    timeout: 30s
//	    tls-ca: /etc/millrace/ca.crt
//	    user: alice
//	    password-file: ~/prod.password
//
// People edit the file too. A change keeps their comments, and a fault in one profile leaves the
// others usable.
package profile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/credentials"
	"github.com/millrace/millrace/internal/rules"
)

// Profile is how to reach one cluster.
type Profile struct {
	Name        string
	Description string
	Brokers     []string
	Timeout     time.Duration // 0: not set
	// Security has the values of SecurityKeys that are set, as they are in the file.
	Security map[string]string
	// Fault is why the profile cannot be used. A key that this version does not know is one: it may
	// ask for TLS, and must not be passed over.
	Fault error
}

// Error is a fault in the text of the file.
type Error struct {
	Path  string
	Line  int
	Cause string
}

func (e *Error) Error() string { return fmt.Sprintf("%s:%d: %s", e.Path, e.Line, e.Cause) }

// Path is where the file belongs, or empty for a user without a home directory. As the XDG
// specification says, a relative XDG_CONFIG_HOME does not count.
func Path(getenv func(string) string) string {
	if dir := getenv("XDG_CONFIG_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "millrace", "profiles.yaml")
	}
	for _, variable := range []string{"HOME", "USERPROFILE"} {
		if home := getenv(variable); home != "" {
			return filepath.Join(home, ".config", "millrace", "profiles.yaml")
		}
	}
	return ""
}

var validName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[\pL\pN][\pL\pN._-]*$`) })

// CheckName rejects a name that would need quotes in a shell, or look like a flag.
func CheckName(name string) error {
	if !validName().MatchString(name) || utf8.RuneCountInString(name) > 64 {
		return fmt.Errorf("%.80q cannot name a profile: use up to 64 letters, digits, '.', '_' and '-', and begin with a letter or digit", name)
	}
	return nil
}

// ParseBrokers returns the addresses as a client reads them, or the error with which it rejects
// them. Given no time, Open contacts nobody and names the addresses in its error.
func ParseBrokers(addresses []string) ([]string, error) {
	addresses = slices.Clone(addresses)
	for i, address := range addresses {
		addresses[i], _ = credentials.WithoutScheme(address)
	}
	over, cancel := context.WithDeadline(context.Background(), time.Time{})
	defer cancel()
	noDial := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, over.Err() })
	_, err := client.Open(over, addresses, client.WithKgo(noDial), client.WithLogger(slog.New(slog.DiscardHandler)))
	if unreachable, ok := errors.AsType[*client.UnreachableError](err); ok {
		return unreachable.Addresses, nil
	}
	return nil, errors.New(strings.ReplaceAll(strings.TrimPrefix(err.Error(), "client options: "), "\n", "; "))
}

// readProfile reads one entry under "profiles".
func (f *File) readProfile(name, body *yaml.Node) Profile {
	p := Profile{Name: name.Value, Security: map[string]string{}}
	fault := func(n *yaml.Node, format string, args ...any) {
		if p.Fault == nil {
			p.Fault = f.errorAt(n, "profile %q: %s", p.Name, fmt.Sprintf(format, args...))
		}
	}
	members, err := f.members(body, fmt.Sprintf("profile %q", p.Name))
	p.Fault = err
	for _, m := range members {
		key, value := m[0], resolved(m[1])
		text, isText := scalar(value)
		switch key.Value {
		case "brokers":
			if p.Brokers, isText = addresses(value); !isText {
				fault(key, "brokers takes addresses such as [host1:9092, host2:9092], without a space after the colon")
			}
		case "description":
			if p.Description = text; !isText {
				fault(key, "description takes text; put it in quotes")
			}
		case "timeout":
			if p.Timeout, err = rules.ParseDuration(text); (err != nil || p.Timeout <= 0) && (text != "" || !isText) {
				p.Timeout = 0
				fault(key, "timeout %q is not a time such as 30s", text)
			}
		default:
			switch {
			case !slices.Contains(SecurityKeys, key.Value):
				fault(key, "%s", unknownKey(key.Value))
			case !isText:
				fault(key, "%s takes one value", key.Value)
			case text == "":
			case checkSecurity(key.Value, text) != "":
				fault(key, "%s", checkSecurity(key.Value, text))
			default:
				p.Security[key.Value] = text
			}
		}
	}
	if len(p.Brokers) == 0 {
		fault(name, "it has no brokers")
	}
	f.lines[p.Name] = name.Line
	if i := slices.IndexFunc(members, func(m member) bool { return m[0].Value == "brokers" }); i >= 0 {
		f.lines[p.Name] = members[i][0].Line
	}
	return p
}

// Check reports why a profile of the file cannot be used, its addresses included.
func (f *File) Check(p Profile) error {
	if p.Fault != nil {
		return p.Fault
	}
	if _, err := ParseBrokers(p.Brokers); err != nil {
		return &Error{f.Path, f.lines[p.Name], fmt.Sprintf("profile %q: %s", p.Name, err)}
	}
	return nil
}

// addresses reads a list, or text with commas as in Kafka's bootstrap.servers.
func addresses(n *yaml.Node) (all []string, ok bool) {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = n.Content
	}
	for _, item := range items {
		text, isText := scalar(resolved(item))
		if !isText {
			return nil, false
		}
		for address := range strings.SplitSeq(text, ",") {
			if address = strings.TrimSpace(address); address != "" {
				all = append(all, address)
			}
		}
	}
	return all, true
}
