package catalog

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
)

const (
	basePath = "/iceberg"
	// namespace has all tables.
	namespace = "millrace"
)

// routes answers the requests of clients that have been admitted.
type routes struct {
	tables map[string]Table
	log    *slog.Logger
	// endpoints tell clients which routes there are, in the specification's spelling.
	endpoints []string
}

func newRoutes(tables map[string]Table, log *slog.Logger) http.Handler {
	c := &routes{tables: tables, log: log}
	mux := http.NewServeMux()

	serve := func(method, path string, answer route) { mux.Handle(method+" "+basePath+"/v1"+path, answer) }
	announce := func(method, path string, answer route) {
		serve(method, path, answer)
		c.endpoints = append(c.endpoints, method+" /v1/{prefix}"+path)
	}

	serve("GET", "/config", c.getConfig)
	announce("GET", "/namespaces", listNamespaces)
	announce("GET", "/namespaces/{namespace}", inNamespace(loadNamespace))
	announce("HEAD", "/namespaces/{namespace}", exists(inNamespace(loadNamespace)))
	announce("GET", "/namespaces/{namespace}/tables", inNamespace(c.listTables))
	announce("GET", "/namespaces/{namespace}/tables/{table}", c.loadTable)
	announce("HEAD", "/namespaces/{namespace}/tables/{table}", exists(c.loadTable))

	// Clients that are older than the list of endpoints call these in the course of a query.
	serve("GET", "/namespaces/{namespace}/views", inNamespace(listViews))
	serve("GET", "/namespaces/{namespace}/views/{view}", loadView)
	serve("POST", "/namespaces/{namespace}/tables/{table}/metrics", discardMetrics)

	mux.Handle("/", route(refuse))
	return mux
}

// getConfig ignores the warehouse that a client names, since some clients cannot leave it out.
func (c *routes) getConfig(*http.Request) response {
	return success(object{"defaults": object{}, "overrides": object{}, "endpoints": c.endpoints})
}

func listNamespaces(r *http.Request) response {
	parent := r.URL.Query().Get("parent")
	switch parent {
	case "":
		return success(object{"namespaces": [][]string{{namespace}}})
	case namespace:
		return success(object{"namespaces": [][]string{}})
	}
	return unknownNamespace(parent)
}

func loadNamespace(*http.Request) response {
	return success(object{"namespace": []string{namespace}, "properties": object{}})
}

// listTables names the tables in one page. It leaves out those that have not been created, since clients
// load each listed table and give up at the first that is missing.
func (c *routes) listTables(r *http.Request) response {
	missing := c.findMissing(r.Context())

	identifiers := []object{}
	for _, name := range slices.Sorted(maps.Keys(c.tables)) {
		if !missing[name] {
			identifiers = append(identifiers, object{"namespace": []string{namespace}, "name": name})
		}
	}
	return success(object{"identifiers": identifiers})
}

// findMissing asks all stores at once which tables have not been created. A table whose store fails or is
// late does not count as missing, or an outage would look like a dropped table.
func (c *routes) findMissing(ctx context.Context) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()

	type answer struct {
		name      string
		isMissing bool
	}
	answers := make(chan answer, len(c.tables))
	for name, table := range c.tables {
		go func() {
			isCreated, err := table.Exists(ctx)
			answers <- answer{name: name, isMissing: err == nil && !isCreated}
		}()
	}

	missing := map[string]bool{}
	for range c.tables {
		select {
		case a := <-answers:
			missing[a.name] = a.isMissing
		case <-ctx.Done():
			// A read of a mounted directory that hangs does not end with its context.
			return missing
		}
	}
	return missing
}

// loadTable returns the newest version. It has all snapshots, which a client that asks for snapshots=refs accepts.
func (c *routes) loadTable(r *http.Request) response {
	name := r.PathValue("table")
	table, isKnown := c.tables[name]
	if !isKnown || r.PathValue("namespace") != namespace {
		// An unknown namespace gets this error too. For millrace.clicks.snapshots, Java first asks for a table
		// in the namespace millrace.clicks, and only after this error for the table clicks.
		return noSuchTable.withMessage("there is no table %.100q in %.100q; each table is in %s, under its connector's name",
			name, r.PathValue("namespace"), namespace)
	}

	ctx, cancel := context.WithTimeout(r.Context(), loadTimeout)
	defer cancel()

	version, err := table.Newest(ctx)
	if err != nil {
		return c.failedLoad(name, err)
	}
	return success(object{"metadata-location": version.Path, "metadata": version.Metadata, "config": object{}})
}

// failedLoad returns the response for a table that cannot be read. Only the log gets the store's own words,
// which may name the connector's account.
func (c *routes) failedLoad(name string, err error) response {
	if errors.Is(err, ErrNotCreated) {
		return noSuchTable.withMessage("the connector has not created its table yet, or this instance cannot see it; run: millrace connector describe %s", name)
	}

	c.log.Warn("the catalog cannot read a table", "connector", name, "err", err)
	if errors.Is(err, ErrUnavailable) {
		return unavailable.withMessage("the store of the table %s is unavailable; try again", name)
	}
	return serverError.withMessage("the table %s cannot be read; the log of millrace connector run says why", name)
}

func listViews(*http.Request) response { return success(object{"identifiers": []object{}}) }

func loadView(*http.Request) response { return noSuchView.withMessage("this catalog has no views") }

func discardMetrics(*http.Request) response { return noContent }

// refuse answers a request that has no route.
func refuse(r *http.Request) response {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if isRead || !strings.HasPrefix(r.URL.Path, basePath+"/v1/") {
		return noSuchRoute.withMessage("there is no route %.200q; the catalog's URI ends with %s, and it has no prefix", r.URL.Path, basePath)
	}

	// The specification allows 403 for every write, and 406 only for some.
	return forbidden.withMessage("this catalog is read-only: only the connectors write their tables")
}

// inNamespace returns a route that answers only for the catalog's namespace.
func inNamespace(answer route) route {
	return func(r *http.Request) response {
		if name := r.PathValue("namespace"); name != namespace {
			return unknownNamespace(name)
		}
		return answer(r)
	}
}

func unknownNamespace(name string) response {
	return noSuchNamespace.withMessage("there is no namespace %.100q; the only one is %s", name, namespace)
}

// exists returns a route that says only whether another one succeeds.
func exists(load route) route {
	return func(r *http.Request) response {
		loaded := load(r)
		if loaded.status == http.StatusOK {
			return noContent
		}
		return loaded
	}
}
