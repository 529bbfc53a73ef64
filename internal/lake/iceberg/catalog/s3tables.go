package catalog

import (
	"context"
	"net/http"
	"strings"

	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

// DisableCompaction implements Iceberg. S3 Tables has the operation PutTableMaintenanceConfiguration beside its Iceberg endpoint.
func (r *restCatalog) DisableCompaction(ctx context.Context, name Identifier) error {
	if sinkcatalog.RegionOfTableBucket(r.warehouse) == "" {
		return nil
	}

	table := escape(r.warehouse) + "/" + escape(databaseOf(name)) + "/" + escape(name.Name)
	address := strings.TrimSuffix(r.url, "/iceberg") + "/tables/" + table + "/maintenance/icebergCompaction"
	return r.auth.send(ctx, http.MethodPut, address, "", object{"value": object{"status": "disabled"}}, nil)
}
