package store

import (
	"context"
	"net/http"
	"path"
	"strings"
)

// This file is about how query engines reach a table at Azure.

// ForReaders returns the location as Hadoop names it, which is the one form that all readers of tables take.
// Its host is the account's plain one, since readers take the first label for the account's name.
func (a azureAddress) ForReaders() string {
	host := strings.Replace(a.endpoint.Hostname(), ".privatelink.", ".", 1)
	_, domain, _ := strings.Cut(host, ".")
	if accountOf(host) != a.account || !strings.Contains(host, ".blob.") {
		// The endpoint is an emulator, a proxy or a custom domain.
		return a.inPublicCloud()
	}

	// National clouds and DNS zones have domains of their own.
	return a.abfssURL(a.account + strings.Replace("."+domain, ".blob.", ".dfs.", 1))
}

func (a azureAddress) inPublicCloud() string { return a.abfssURL(a.account + ".dfs.core.windows.net") }

func (a azureAddress) abfssURL(host string) string {
	return "abfss://" + a.name + "@" + path.Join(host, a.prefix)
}

// FormerlyForReaders returns the other form with which a stored table's paths may begin, in place of [ForReaders].
func FormerlyForReaders(s Store) string {
	c, isContainer := s.(*container)
	if !isContainer {
		// That form has no scheme in a directory, and s3:// at Google.
		return s.String()
	}

	if strings.HasPrefix(c.endpoint.Host, c.account+"-") {
		// That form ignores the account in such a host.
		return c.inPublicCloud()
	}
	return c.ForReaders()
}

// AdviceForReaders returns what some readers need to open a table in a store, or "".
func AdviceForReaders(ctx context.Context, s Store) string {
	c, isContainer := s.(*container)
	if !isContainer || c.hasHierarchicalNamespace(ctx) {
		return ""
	}

	// Only Hadoop's driver reads through the Data Lake service, which such an account refuses while it has soft delete.
	return "the storage account does not report a hierarchical namespace; without one, Spark needs Iceberg's ADLSFileIO and a catalog, " +
		"or Hadoop 3.4.2 or later with fs.azure.account.hns.enabled=false and fs.azure.fns.account.service.type=BLOB"
}

// hasHierarchicalNamespace asks the account once. It is false if the account does not say.
func (c *container) hasHierarchicalNamespace(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, firstTimeout)
	defer cancel()

	// Keys that are only for the container may ask at the container's URL.
	target := c.endpoint
	target.Path += "/" + c.name
	target.RawQuery = "restype=account&comp=properties"

	response, err := c.send(ctx, http.MethodGet, target, nil, nil)
	if err != nil {
		return false
	}
	defer response.Body.Close()

	return strings.EqualFold(response.Header.Get("X-Ms-Is-Hns-Enabled"), "true")
}
