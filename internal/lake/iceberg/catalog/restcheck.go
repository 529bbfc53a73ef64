package catalog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

// ErrUnchecked means that Check has found no problem, but could not try a creation either.
var ErrUnchecked = errors.New("the catalog answers, but only the first publication will show whether it accepts Sluice's tables")

// Check implements Iceberg.
func (r *restCatalog) Check(ctx context.Context, namespace []string, location string) error {
	root := lakeOf(location)
	if r.checked.Copies() {
		location = ""
	}

	probe := NewTable{Name: Identifier{namespace, probeName}, Location: location, FormatVersion: r.checked.FormatVersion}
	creationErr := r.checkCreation(ctx, probe)
	if creationErr != nil && !errors.Is(creationErr, ErrUnchecked) {
		return creationErr
	}

	name, own := r.findOwnEntry(ctx, namespace, root)
	if own == nil {
		return creationErr
	}
	if err := r.checkUpdate(ctx, name); err != nil {
		return err
	}

	if own.hasCopies() {
		if _, err := r.Storage(ctx, name, own.Location); err != nil {
			return err
		}
	}
	return r.CheckVended(ctx, name)
}

// checkCreation stages the creation of a table. That is authorized like a real one, and has no effect unless it is committed.
func (r *restCatalog) checkCreation(ctx context.Context, t NewTable) error {
	if err := r.checkLocation(t.Location); err != nil {
		return err
	}
	if _, err := r.Load(ctx, t.Name); err != nil {
		return err
	}

	placed, _, err := r.place(ctx, t.Name.Namespace, t.Location)
	if err != nil {
		return err
	}

	request := object{
		"name":         t.Name.Name,
		"stage-create": true,
		"schema":       object{"type": "struct", "fields": []object{{"id": 1, "name": "id", "required": false, "type": "long"}}},
		"properties":   object{"format-version": strconv.Itoa(t.formatVersion())},
	}

	var staged vendedTable
	stage := func(ctx context.Context) error { return r.createTable(ctx, t.Name.Namespace, placed, request, &staged) }
	if r.checked.Copies() {
		err = tryVending(ctx, stage)
	} else {
		err = stage(ctx)
	}

	switch {
	case isMissing(err) && t.Location != "" && strings.Contains(r.url, "/unity-catalog/"):
		return errors.New("the credentials that Unity Catalog vends do not cover files in the lake: " + storageAdvice)
	case isMissing(err):
		return fmt.Errorf("%w, since the namespace %s does not exist yet", ErrUnchecked, strings.Join(t.Name.Namespace, "."))
	case refusesStaging(err):
		return fmt.Errorf("%w, since it cannot try out a creation", ErrUnchecked)
	case err != nil:
		return fmt.Errorf("create %s at %s: %w", t.Name, cmp.Or(placed, "its default location"), withStorageAdvice(err, t.Location))
	case r.checked.Copies():
		_, err = r.openStorage(ctx, t.Name, staged.Metadata.Location, staged.settingsFor(staged.Metadata.Location+"/", r.routes.Load().settings))
	}

	return err
}

var stagedCreation = regexp.MustCompile(`(?i)stag(e|ed|ing).?(table )?creat|with staging|staging is (not |un)supported`)

// refusesStaging reports whether a catalog has answered that it does not stage creations. Glue and S3 Tables do so with the status 400.
func refusesStaging(err error) bool {
	return isUnimplemented(err) || (statusOf(err) == http.StatusBadRequest && stagedCreation.MatchString(err.Error()))
}

// checkUpdate sends a commit without updates whose requirement cannot hold. A catalog that allows updates answers with a conflict.
func (r *restCatalog) checkUpdate(ctx context.Context, name Identifier) error {
	impossible := object{"type": "assert-table-uuid", "uuid": "00000000-0000-0000-0000-000000000000"}
	err := r.Commit(ctx, Change{Name: name, Requirements: []object{impossible}, Updates: []object{}})
	if statusOf(err) == http.StatusForbidden || AffectsAll(err) {
		return err
	}
	return nil
}

// findOwnEntry searches the first entries of a namespace for one that shows a table of the lake at root. It returns nil if none does.
func (r *restCatalog) findOwnEntry(ctx context.Context, namespace []string, root string) (Identifier, *entryMetadata) {
	const limit = 10
	var list struct{ Identifiers []Identifier }
	if r.callTables(ctx, http.MethodGet, namespace, "", nil, &list) != nil { // Sluice needs no permission to list tables.
		return Identifier{}, nil
	}

	for _, name := range list.Identifiers[:min(len(list.Identifiers), limit)] {
		e, err := r.Load(ctx, name)
		if AffectsAll(err) {
			break
		}

		var m entryMetadata
		if e == nil || json.Unmarshal(e.Metadata, &m) != nil {
			continue
		}
		if strings.HasPrefix(cmp.Or(m.Properties[LocationProperty], m.Properties[CopyProperty]), root+"/") {
			return name, &m
		}
	}

	return Identifier{}, nil
}
