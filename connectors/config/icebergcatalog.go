package config

import (
	"cmp"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

const (
	catalogNameKey = "iceberg.catalog"
	catalogPrefix  = "iceberg.catalog."
	authKey        = catalogPrefix + "rest.auth.type"
	warehouseKey   = catalogPrefix + "warehouse"
	uriKey         = catalogPrefix + "uri"
	regionKey      = catalogPrefix + "client.region"
	headerPrefix   = catalogPrefix + "header."
	// delegationHeaderKey asks the catalog for credentials to the storage, which Sluice does not use.
	delegationHeaderKey = headerPrefix + "X-Iceberg-Access-Delegation"

	commitIntervalKey = "iceberg.control.commit.interval-ms"
)

// catalogClasses has the type of catalog for each value of catalog-impl that Sluice supports.
var catalogClasses = map[string]string{
	"org.apache.iceberg.rest.RESTCatalog":     "rest",
	"org.apache.iceberg.aws.glue.GlueCatalog": "glue",
	"org.apache.iceberg.nessie.NessieCatalog": "nessie",

	"software.amazon.s3tables.iceberg.S3TablesCatalog": "s3tables",
}

// catalog translates the properties of the catalog and of its storage.
func (t *translation) catalog() {
	interval := t.take(commitIntervalKey)
	key, kind := t.firstOf(catalogPrefix+"catalog-impl", catalogPrefix+"type")
	if class := t.given[catalogNameKey]; kind == "" && catalogClasses[class] != "" { // Early versions of Tabular's sink had the class there.
		key = catalogNameKey
		kind = t.take(catalogNameKey)
	}

	switch strings.ToLower(cmp.Or(catalogClasses[kind], kind)) {
	case "rest":
		t.restCatalog(t.take(uriKey), t.take(warehouseKey))
	case "nessie":
		t.nessieCatalog()
	case "s3tables":
		t.s3TablesCatalog()
	case "glue":
		t.glueCatalog(key)
	default:
		for other := range t.given { // one message is enough
			t.used[other] = t.used[other] || strings.HasPrefix(other, catalogPrefix)
		}
		if kind == "" {
			key = catalogPrefix + "type"
		}

		t.refuse(key, "Sluice publishes tables only in REST catalogs and in Glue: set iceberg.catalog.type to glue, or to rest with the "+
			"catalog's REST endpoint in "+uriKey+". A Hive or JDBC catalog gets one if you put Iceberg's REST server in front of it "+
			"(docs/catalogs.md#hive-and-jdbc-catalogs)")
		return
	}

	t.lake()
	t.set(sinkcatalog.TablesKey, directoryOf(t.given["name"])+"*:*", "")
	if interval != "" {
		t.set(sinkcatalog.IntervalKey, interval+"ms", commitIntervalKey)
	}
}

// query returns the query of a URL for pairs of names and values, sorted by name. It omits the pairs with empty values.
func query(pairs ...string) string {
	var parameters []string
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			parameters = append(parameters, pair[0]+"="+escapeAround(pair[1], url.QueryEscape))
		}
	}

	if len(parameters) == 0 {
		return ""
	}
	slices.Sort(parameters)
	return "?" + strings.Join(parameters, "&")
}

func (t *translation) restCatalog(uri, warehouse string) {
	if !HasReference(uri) && !strings.HasPrefix(uri, "https://") && !strings.HasPrefix(uri, "http://") {
		t.refuse(uriKey, "a REST catalog needs its address, such as https://catalog.example.com/api")
	}
	if strings.Contains(warehouse, ":s3tables") || t.given[catalogPrefix+"rest.signing-name"] == "s3tables" {
		t.copyToS3Tables()
	}

	auth := strings.ToLower(t.take(authKey))
	if !slices.Contains([]string{"", "none", "basic", "oauth2", "sigv4"}, auth) {
		t.refuse(authKey, "Sluice authenticates with basic, oauth2 or sigv4: use one of them, or set iceberg.catalog.token")
	}

	service, region := cmp.Or(t.take(catalogPrefix+"rest.signing-name"), "execute-api"), t.take(catalogPrefix+"rest.signing-region")
	region = cmp.Or(region, t.take(regionKey))
	if signs := t.isTrue(catalogPrefix+"rest.sigv4-enabled") || auth == "sigv4"; !signs {
		service, region = "", ""
	}

	parameters := []string{"warehouse", warehouse, "sigv4", service, "region", region}
	for _, name := range []string{"scope", "oauth2-server-uri", "prefix", "audience", "resource"} {
		parameters = append(parameters, name, t.take(catalogPrefix+name))
	}

	t.set(sinkcatalog.URLKey, "iceberg+"+strings.TrimRight(uri, "/")+query(parameters...), uriKey)
	t.headers()
	t.awsKeys(service != "")
	t.awsIdentity(service != "")

	if credential := t.take(catalogPrefix + "credential"); credential != "" {
		t.set(sinkcatalog.CredentialKey, credential, catalogPrefix+"credential")
	}
	if key, token := t.firstOf(catalogPrefix+"token", catalogPrefix+"authentication.token"); token != "" {
		t.set(sinkcatalog.TokenKey, token, key)
	}
}

// s3TablesCatalog replaces Amazon's own client of S3 Tables with the service's REST endpoint.
func (t *translation) s3TablesCatalog() {
	warehouse := t.take(warehouseKey)
	region := sinkcatalog.RegionOfTableBucket(warehouse)
	if region == "" && !HasReference(warehouse) {
		t.refuse(warehouseKey, "S3 Tables needs the ARN of a table bucket, such as arn:aws:s3tables:REGION:ACCOUNT:bucket/NAME")
	}

	endpoint := "https://s3tables." + region + ".amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		endpoint += ".cn"
	}
	endpoint = strings.TrimRight(cmp.Or(t.take(catalogPrefix+"s3tables.endpoint"), endpoint), "/")

	t.set(sinkcatalog.URLKey, "iceberg+"+endpoint+"/iceberg"+query("warehouse", warehouse, "sigv4", "s3tables", "region", region),
		warehouseKey)
	t.awsKeys(true)
	t.awsIdentity(true)
	t.copyToS3Tables()
}

// copyToS3Tables chooses the catalog's storage, since S3 Tables cannot list files in the lake.
func (t *translation) copyToS3Tables() {
	if strings.EqualFold(t.given[sinkcatalog.StorageKey], string(sinkcatalog.InLake)) {
		t.refuse(sinkcatalog.StorageKey, "S3 Tables cannot list files in the lake: remove this property")
	}

	for _, key := range slices.Sorted(maps.Keys(t.given)) {
		if _, continues := parseContinue(t.given[key]); continues && PlainKey(key) == ContinueKey {
			t.refuse(key, "Sluice cannot continue a table of S3 Tables: remove this property, and choose a new name in "+tablesKey)
		}
	}

	t.set(sinkcatalog.StorageKey, string(sinkcatalog.InCatalog), "")
	t.warn("Sluice writes the tables in the lake and copies their files to S3 Tables, so they are stored twice (docs/aws.md)")
}

// headers translates the HTTP headers for a REST catalog.
func (t *translation) headers() {
	var lines []string
	origin := ""
	for _, key := range slices.Sorted(maps.Keys(t.given)) {
		name, isHeader := strings.CutPrefix(key, headerPrefix)
		if isHeader && key != delegationHeaderKey && t.take(key) != "" {
			lines = append(lines, name+": "+t.given[key])
			origin = key
		}
	}

	if strings.EqualFold(t.given[authKey], "basic") {
		origin = catalogPrefix + "rest.auth.basic.password"
		user, password := t.take(catalogPrefix+"rest.auth.basic.username"), t.take(origin)
		if user == "" || password == "" {
			t.refuse(authKey, "basic needs "+catalogPrefix+"rest.auth.basic.username and .password")
		}
		lines = append(lines, "Authorization: Basic "+user+":"+password)
	}

	if len(lines) > 1 {
		origin = headerPrefix + "*"
	}
	if len(lines) > 0 {
		t.set(sinkcatalog.HeadersKey, strings.Join(lines, "\n"), origin)
	}
}

// awsKeys translates the keys with which requests to the catalog are signed. Those under s3. are for the storage.
func (t *translation) awsKeys(signs bool) {
	const provider = catalogPrefix + "client.credentials-provider"
	found := false
	for _, prefix := range []string{catalogPrefix + "rest.", provider + ".", catalogPrefix + "glue.", catalogPrefix + "client."} {
		idKey, id := t.firstOf(prefix+"access-key-id", prefix+"accessKeyId")
		secretKey, secret := t.firstOf(prefix+"secret-access-key", prefix+"secretAccessKey")
		tokenKey, token := t.firstOf(prefix+"session-token", prefix+"sessionToken")
		if id+secret+token == "" {
			continue
		}

		t.take(provider) // The class only hands these keys over.

		switch {
		case !signs:
			t.ignoreAll("requests to this catalog are not signed", idKey, secretKey, tokenKey)
		case found:
			t.ignoreAll("the catalog gets the keys of "+t.origins[sinkcatalog.AWSKeysKey], idKey, secretKey, tokenKey)
		case id == "" || secret == "":
			t.refuse(idKey, "set both this property and "+secretKey+", or neither")
		default:
			found = true
			t.set(sinkcatalog.AWSKeysKey, strings.TrimSuffix(id+":"+secret+":"+token, ":"), secretKey)
		}
	}
}

// defaultAWSProvider matches the providers of credentials that are part of the default chain, which the nodes use.
var defaultAWSProvider = regexp.MustCompile(`^(software\.amazon\.awssdk\.auth\.credentials|com\.amazonaws\.auth)\.` +
	`(EnvironmentVariable|WebIdentityToken(File)?|Container|InstanceProfile|DefaultAWS)CredentialsProvider(Chain)?$`)

// awsIdentity ignores the properties that choose an AWS identity, unless they would decide which account's catalog gets the tables.
// Those are left to judge, which refuses them.
func (t *translation) awsIdentity(signs bool) {
	for _, key := range slices.Sorted(maps.Keys(t.given)) {
		name, isOfClient := strings.CutPrefix(key, catalogPrefix+"client.")
		if !isOfClient || t.used[key] || t.given[key] == "" {
			continue
		}

		switch {
		case strings.HasPrefix(name, "assume-role.") && t.given[catalogPrefix+"client.factory"] == "":
			t.tolerate(key, "the Iceberg sink also ignores it unless "+catalogPrefix+"client.factory is set")
		case name == "credentials-provider" && t.given[key] == defaultCredentialsProvider: // judge accepts it.
		case name == "credentials-provider" && defaultAWSProvider.MatchString(t.given[key]):
			t.tolerate(key, "the nodes look for their own identity in the same place")
		case !signs && hasAnyPrefix(name, "assume-role.", "factory", "credentials-provider"):
			t.tolerate(key, ownIdentity)
		}
	}
}

// ignoreAll ignores those of some properties that have a value.
func (t *translation) ignoreAll(why string, keys ...string) {
	for _, key := range keys {
		if t.given[key] != "" {
			t.ignore(key, why)
		}
	}
}

// nessieAPI matches the end of the address of Nessie's own API.
var nessieAPI = regexp.MustCompile(`(/api/v\d)?/*$`)

// nessieCatalog uses the Iceberg REST endpoint that a Nessie server has beside its own API.
func (t *translation) nessieCatalog() {
	uri := nessieAPI.ReplaceAllString(t.take(uriKey), "") + "/iceberg/" + escapeAround(t.take(catalogPrefix+"ref"), url.PathEscape)
	t.restCatalog(uri, "")
	t.warn("Sluice uses Nessie's Iceberg REST endpoint, so the server needs a default warehouse (nessie.catalog.default-warehouse)")
}

func (t *translation) glueCatalog(origin string) {
	t.awsKeys(true)
	t.awsIdentity(true)

	id, endpoint := t.take(catalogPrefix+"glue.id"), t.take(catalogPrefix+"glue.endpoint")
	t.set(sinkcatalog.URLKey, "iceberg+glue://"+query("region", t.take(regionKey), "endpoint", endpoint, "id", id), origin)
}

// OwnLake returns the lake that a configuration names, with its references unresolved, or "" if it uses that of the node.
func OwnLake(props map[string]string) string {
	if props[warehouseKey] == "" || strings.TrimSpace(props["lake.url"]) != "" {
		return props["lake.url"]
	}
	p := Defaults{}.registry().Connector(props["connector.class"])
	if p == nil || p.translate == nil {
		return ""
	}

	if HasReference(props[warehouseKey]) { // It may be a location, or only a name.
		return props[warehouseKey]
	}
	return p.translate(pointersTo(props)).props["lake.url"]
}

// NamesLake reports whether a key has a part in the result of OwnLake.
func NamesLake(key string) bool {
	return key == "lake.url" || key == warehouseKey || key == regionKey || strings.HasPrefix(key, catalogPrefix+"s3.")
}

// lake makes the warehouse the lake if it is a location in an object store, unless lake.url is set.
func (t *translation) lake() {
	const endpointKey, pathStyleKey = catalogPrefix + "s3.endpoint", catalogPrefix + "s3.path-style-access"
	credentials := []string{catalogPrefix + "s3.access-key-id", catalogPrefix + "s3.secret-access-key", catalogPrefix + "s3.session-token"}
	scheme, location, _ := strings.Cut(t.take(warehouseKey), "://")
	location = strings.TrimRight(location, "/")
	if t.given["lake.url"] != "" {
		scheme = ""
	}

	switch scheme {
	case "s3", "s3a", "s3n":
		_, region := t.firstOf(regionKey, catalogPrefix+"s3.region")
		t.set("lake.url", "s3://"+location+query("region", region, "endpoint", t.take(endpointKey), "path_style",
			strings.ToLower(t.take(pathStyleKey))), warehouseKey)
		for _, key := range credentials {
			if t.take(key) != "" {
				t.ignore(key, "the nodes use their own credentials for the warehouse, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
			}
		}
		return
	case "gs":
		t.set("lake.url", "gs://"+location, warehouseKey)
	case "abfs", "abfss":
		container, rest, _ := strings.Cut(location, "@")
		host, path, _ := strings.Cut(rest, "/")
		account, domain, _ := strings.Cut(host, ".dfs.")
		if domain == "core.windows.net" {
			domain = ""
		} else if domain != "" {
			domain = "blob." + domain
		}

		t.set("lake.url", strings.TrimSuffix("azblob://"+container+"/"+path, "/")+query("storage_account", account, "domain", domain),
			warehouseKey)
	}

	for _, key := range append(credentials, endpointKey, pathStyleKey, regionKey, catalogPrefix+"s3.region") {
		if t.take(key) != "" && key != regionKey {
			t.ignore(key, "the tables are stored in lake.url, which has its own settings")
		}
	}
}
