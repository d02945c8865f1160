package core

import (
	"fmt"
	"slices"
)

// Limits on a Tree. They are twice those of Source.References, which has one version of each name.
const (
	maxTreeLinks = 2 * MaxReferences
	maxTreeBytes = 2 * MaxTotalBytes
)

// Address is a reference as a registry stores it.
type Address struct {
	Name, Subject string
	Version       int32
}

// Link is a reference with the version that it leads to.
type Link struct {
	Name   string
	Target *Version
}

// Version is a registered schema with its own references.
type Version struct {
	Subject string
	Number  int32
	Text    string
	Links   []Link
}

// String names the version for a message.
func (v *Version) String() string {
	return fmt.Sprintf("version %d of subject %q", v.Number, v.Subject)
}

// Tree has every version that a schema refers to, directly or not, also where several have one name.
type Tree struct {
	// Links are the schema's own references.
	Links []Link
	// Bytes is the size of all texts.
	Bytes int
	// TooLarge says that the versions exceed the limits. Links is then empty.
	TooLarge bool
}

// Fetch returns the text and the references of the version at an address.
type Fetch func(Address) (text string, references []Address, err error)

// FetchTree follows a schema's references. It fetches each version once.
func FetchTree(references []Address, fetch Fetch) (Tree, error) {
	f := treeFetcher{fetch: fetch, known: map[Address]*Version{}, followed: map[Address]bool{}}
	links, err := f.follow(references)
	if err != nil {
		return Tree{}, err
	}
	if f.isFull() {
		return Tree{TooLarge: true}, nil
	}
	return Tree{Links: links, Bytes: f.bytes}, nil
}

type treeFetcher struct {
	fetch    Fetch
	known    map[Address]*Version // by subject and number, without a name
	followed map[Address]bool
	bytes    int
}

func (f *treeFetcher) isFull() bool { return len(f.followed) > maxTreeLinks || f.bytes > maxTreeBytes }

func (f *treeFetcher) follow(references []Address) (links []Link, _ error) {
	for _, address := range references {
		if f.isFull() {
			break
		}

		f.followed[address] = true
		target, err := f.version(address)
		if err != nil {
			return nil, err
		}
		links = append(links, Link{Name: address.Name, Target: target})
	}
	return links, nil
}

func (f *treeFetcher) version(address Address) (*Version, error) {
	place := Address{Subject: address.Subject, Version: address.Version}
	if v := f.known[place]; v != nil {
		return v, nil
	}

	text, references, err := f.fetch(address)
	if err != nil {
		return nil, err
	}
	v := &Version{Subject: address.Subject, Number: address.Version, Text: plainText(text)}
	f.known[place] = v
	f.bytes += len(text)

	v.Links, err = f.follow(references)
	return v, err
}

// AllLinks returns links and those below them, each after the links of its target.
func AllLinks(links []Link) (all []Link) {
	visited := map[*Version]bool{}

	var visit func([]Link)
	visit = func(links []Link) {
		for _, link := range links {
			if !visited[link.Target] {
				visited[link.Target] = true
				visit(link.Target.Links)
			}
			all = append(all, link)
		}
	}
	visit(links)
	return all
}

// NameClash is a name under which a schema and its references refer to two different texts.
type NameClash struct {
	Name string
	// Used is the version in Source.References.
	Used, Hidden *Version
}

// String names both versions, and says what to do.
func (c NameClash) String() string {
	return fmt.Sprintf("the reference %.200q is both %v and %v, and only the first counts; "+
		"make all references of that name lead to one version", c.Name, c.Used, c.Hidden)
}

// NameClashes returns a clash for each name that has one.
func (s Source) NameClashes() (clashes []NameClash) {
	links := AllLinks(s.Tree.Links)
	for _, ref := range s.References {
		text := plainText(ref.Text)
		used := slices.IndexFunc(links, func(l Link) bool { return l.Name == ref.Name && l.Target.Text == text })
		hidden := slices.IndexFunc(links, func(l Link) bool { return l.Name == ref.Name && l.Target.Text != text })
		if used >= 0 && hidden >= 0 {
			clashes = append(clashes, NameClash{Name: ref.Name, Used: links[used].Target, Hidden: links[hidden].Target})
		}
	}
	return clashes
}
