package catalog

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
)

// A REST catalog writes a table's metadata files into that table's *location*. Catalogs such as Polaris and Lakekeeper restrict locations
// in different ways, and this file chooses one that they accept.

// place returns the location of a new table, or "" if the catalog chooses it. own is the table's location in the lake's directory for
// catalogs, or "" for a table in the catalog's storage. exists reports whether the namespace is known to exist.
//
// Polaris accepts only locations below that of the namespace. If that is in the lake, the catalog's choice could be the directory of a
// Delta table, whose vacuum would delete the catalog's files. So the table then keeps its own name, which ends with a hash.
func (r *restCatalog) place(ctx context.Context, namespace []string, own string) (location string, exists bool, _ error) {
	address, err := r.namespaceURL(ctx, namespace)
	if err != nil {
		return "", false, err
	}

	var answer struct{ Properties map[string]string }
	err = r.auth.call(ctx, http.MethodGet, address, nil, &answer)
	if AffectsAll(err) {
		// The whole catalog is unusable at present, so the error says nothing about this namespace.
		return "", false, fmt.Errorf("load the namespace %s: %w", strings.Join(namespace, "."), err)
	}
	if err != nil { // It is missing, or Sluice may not read it.
		return own, false, nil
	}

	parent := strings.TrimSuffix(answer.Properties["location"], "/")
	switch {
	case own == "":
	case parent == "" || IsOwnLocation(parent): // Sluice may have created it for a lake that has moved since.
		return own, true, nil
	case strings.HasPrefix(withoutScheme(parent)+"/", withoutScheme(lakeOf(own))+"/"):
		return parent + strings.TrimPrefix(own, parentOf(own)), true, nil
	}
	return "", true, nil
}

// IsOwnLocation reports whether a location is in the directory for catalogs of some lake.
func IsOwnLocation(location string) bool {
	return strings.Contains(location, "/"+lakeformat.CatalogFolder)
}

// lakeOf returns the URL of the lake that a location of Sluice's choice is in.
func lakeOf(location string) string {
	root, _, _ := strings.Cut(location, "/"+lakeformat.CatalogFolder)
	return root
}

// withoutScheme makes URLs comparable. Catalogs differ in how they write the scheme, and in the number of slashes after it.
func withoutScheme(url string) string {
	_, path, _ := strings.Cut(url, ":/")
	return strings.TrimLeft(path, "/")
}

// createTable sends a request to create a table at a location, which may be empty.
func (r *restCatalog) createTable(ctx context.Context, namespace []string, location string, request object, out any) error {
	if location != "" {
		request["location"] = location
	}
	return r.callTables(ctx, http.MethodPost, namespace, "", request, out)
}

const storageAdvice = "set catalog.storage=catalog where you have set catalog.url, so that Sluice copies the files to the catalog's storage"

// withStorageAdvice adds the way out to the error of a creation at a location, which is empty if the catalog chooses it.
func withStorageAdvice(err error, location string) error {
	if location == "" || !Refuses(err) {
		return err
	}
	return fmt.Errorf("%w. If the catalog chooses the locations of its tables, or has no access to the lake, %s", err, storageAdvice)
}

var s3Tables = regexp.MustCompile(`^https://s3tables\.[\w-]+\.amazonaws\.`)

// checkLocation refuses a location in the lake for S3 Tables, which stages no creations, so that Check cannot ask it.
func (r *restCatalog) checkLocation(location string) error {
	if location != "" && s3Tables.MatchString(r.url) {
		return unusable{errors.New("tables of S3 Tables cannot have files in the lake: " + storageAdvice)}
	}
	return nil
}

// RefusesProperty reports whether a catalog may have refused a request because of a table property. Polaris then answers with 403, and
// Lakekeeper with a 409 that is no conflict between writers.
func RefusesProperty(err error) bool {
	if statusOf(err) == http.StatusConflict {
		return !refusedAs(err, "CommitFailed") && !refusedAs(err, "AlreadyExists")
	}
	return Refuses(err) && statusOf(err) != http.StatusNotFound
}

// commitOrStay sends some changes. If that is refused, it sends them without their new locations, since Lakekeeper never moves a table.
func commitOrStay(changes []Change, send func([]Change) error) error {
	err := send(changes)
	if !Refuses(err) {
		return err
	}

	moves := false
	unmoved := slices.Clone(changes)
	for i, c := range changes {
		unmoved[i].Updates = slices.DeleteFunc(slices.Clone(c.Updates), func(u object) bool { return u["action"] == "set-location" })
		moves = moves || len(unmoved[i].Updates) < len(c.Updates)
	}

	if !moves {
		return err
	}
	return send(unmoved)
}
