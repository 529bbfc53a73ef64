package capture

import (
	"fmt"
	"strings"
)

// Provider is the service that runs a database. Its customers have no superuser, so they change settings with the provider's tools. It
// is empty for a server that its owner runs.
type Provider string

// The providers that are recognized.
const (
	RDS      Provider = "Amazon RDS"
	Aurora   Provider = "Amazon Aurora"
	CloudSQL Provider = "Cloud SQL"
	Azure    Provider = "Azure"
	Neon     Provider = "Neon"
	Supabase Provider = "Supabase"
)

// Setting returns the instructions for changing a setting of a server. The engine is postgres or mysql.
func (p Provider) Setting(engine, name, value string) string {
	pair := name + "=" + value
	parameter := fmt.Sprintf("--parameters 'ParameterName=%s,ParameterValue=%s,ApplyMethod=pending-reboot'", name, value)
	switch p {
	case RDS:
		return "# Amazon RDS: set " + pair + " in the instance's custom DB parameter group, and reboot the instance.\n" +
			"aws rds modify-db-parameter-group --db-parameter-group-name GROUP " + parameter
	case Aurora:
		return "# Amazon Aurora: set " + pair + " in the custom DB cluster parameter group, and reboot the writer instance.\n" +
			"aws rds modify-db-cluster-parameter-group --db-cluster-parameter-group-name GROUP " + parameter
	case CloudSQL:
		return "# Cloud SQL: set the database flag. The command resets all flags that it does not list, and may restart the instance.\n" +
			"gcloud sql instances patch INSTANCE --database-flags=" + strings.ToLower(pair) + ",YOUR_OTHER_FLAGS"
	case Azure:
		return "# Azure: set the server parameter, and restart the server if the parameter is static.\n" +
			fmt.Sprintf("az %s flexible-server parameter set --resource-group GROUP --server-name SERVER --name %s --value '%s'",
				engine, name, value)
	case Supabase:
		return "# Supabase: change the setting with the Supabase CLI, which may restart the database.\n" +
			"supabase --experimental --project-ref PROJECT postgres-config update --config " + pair
	}

	return fmt.Sprintf("# %s manages this setting: ask its support for %s.", p, pair)
}

// AtRDSProxy reports whether a host is an endpoint of Amazon RDS Proxy.
func AtRDSProxy(host string) bool {
	host = strings.ToLower(host)
	return strings.Contains(host, ".proxy-") && strings.Contains(host, ".rds.amazonaws.com")
}
