package schemacopy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// Read returns a cluster's own registry, as of one time.
func Read(ctx context.Context, from schemaclient.Client) (*schemas.Dump, error) {
	d, err := schemaclient.Get[schemas.Dump](ctx, from, schemas.DumpPath+"?meanings=true")
	if d.Meanings == nil {
		d.Meanings = map[int32]schemas.Meaning{}
	}
	return &d, err
}

// ReadOther reads any registry by Confluent's API. unsupported are its settings that Millrace lacks.
func ReadOther(ctx context.Context, from schemaclient.Client) (d *schemas.Dump, unsupported Clashes, err error) {
	subjects, err := listAll[string](ctx, from, "/subjects?deleted=true")
	if err != nil {
		return nil, nil, err
	}
	subjects = append(subjects, "")
	versions, configs := make([][]schemas.Version, len(subjects)), make([]schemas.Config, len(subjects))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(8)
	for i, subject := range subjects {
		group.Go(func() (err error) {
			if configs[i], err = readConfig(ctx, from, subject); err == nil && subject != "" {
				versions[i], err = readVersions(ctx, from, subject)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", nameOf(subject), err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, nil, err
	}
	d = &schemas.Dump{Versions: slices.Concat(versions...), Settings: map[string]schemas.Settings{}}
	for i, subject := range subjects {
		if settings, err := configs[i].Settings(); err != nil {
			unsupported = append(unsupported, fmt.Sprintf("%s: %v", nameOf(subject), err))
		} else {
			d.Settings[subject] = settings
		}
	}
	maps.DeleteFunc(d.Settings[""], func(key, value string) bool { return value == schemas.Choices[key][0] })
	return d, unsupported, nil
}

// listAll asks for further pages until one has nothing new, since a registry may cut its lists.
func listAll[T cmp.Ordered](ctx context.Context, from schemaclient.Client, target string) (all []T, _ error) {
	for {
		before := len(all)
		page, err := schemaclient.Get[[]T](ctx, from, fmt.Sprint(target, "&offset=", before))
		if all = slices.Compact(slices.Sorted(slices.Values(append(all, page...)))); len(all) == before {
			if schemas.Has(err, schemas.SubjectNotFound) {
				err = nil
			}
			return all, err
		}
	}
}

func readConfig(ctx context.Context, from schemaclient.Client, subject string) (schemas.Config, error) {
	var both [2]schemas.Config
	for i, root := range []string{"config", "mode"} {
		var err error
		both[i], err = schemaclient.Get[schemas.Config](ctx, from, strings.TrimSuffix(schemaclient.Path(root, subject), "/"))
		if err != nil && !schemas.Has(err, http.StatusNotFound) {
			return schemas.Config{}, err
		}
	}
	both[0].Mode = both[1].Mode
	return both[0], nil
}

func readVersions(ctx context.Context, from schemaclient.Client, subject string) (all []schemas.Version, _ error) {
	list := schemaclient.Path("subjects", subject, "versions") + "?deleted="
	numbers, err := listAll[int32](ctx, from, list+"true")
	live, badLive := listAll[int32](ctx, from, list+"false")
	for _, number := range numbers {
		v, err := from.Version(ctx, subject, number)
		if err != nil {
			return nil, err
		}
		v.Subject, v.Deleted = subject, !slices.Contains(live, number)
		all = append(all, v)
	}
	return all, cmp.Or(err, badLive)
}

// Export returns a dump as lines of JSON: the last id, each subject's settings, and each version.
func Export(d *schemas.Dump) (lines []schemas.Entry) {
	lines = append(lines, schemas.Entry{LastID: d.LastID, Settings: d.Settings[""].With(nil)})
	for _, subject := range slices.Sorted(maps.Keys(d.Settings)) {
		if subject != "" {
			lines = append(lines, schemas.Entry{Version: schemas.Version{Subject: subject}, Settings: d.Settings[subject]})
		}
	}
	for _, v := range newSide(d).ordered {
		lines = append(lines, schemas.Entry{Version: v})
	}
	return lines
}

// ParseExport is the inverse of [Export].
func ParseExport(text string) (*schemas.Dump, error) {
	d, seen := &schemas.Dump{Settings: map[string]schemas.Settings{}}, map[schemas.Place]schemas.Version{}
	for decoder := json.NewDecoder(strings.NewReader(text)); ; {
		var e schemas.Entry
		rest := strings.TrimLeft(text[decoder.InputOffset():], " \t\r\n")
		err := decoder.Decode(&e)
		switch other, twice := seen[e.Place()]; {
		case err == io.EOF:
			return d, nil
		case errors.As(err, new(*json.UnmarshalTypeError)), err == nil && e.Schema == "" && e.Settings == nil:
			err = errors.New(`want an object with "subject", "version", "id" and "schema", or with "settings"`)
		case err != nil:
		case e.Schema == "":
			d.Settings[e.Subject], d.LastID = e.Settings, max(d.LastID, e.LastID)
		case twice && !reflect.DeepEqual(other, e.Version):
			err = fmt.Errorf("%s is there twice, and differs", e.Version)
		default:
			d.Versions, seen[e.Place()] = append(d.Versions, e.Version), e.Version
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", 1+strings.Count(text[:len(text)-len(rest)], "\n"), err)
		}
	}
}
