package delta

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
)

// Table features, spelled as in the protocol.
const (
	FeatureAppendOnly           = "appendOnly"
	FeatureInvariants           = "invariants"
	FeatureCheckConstraints     = "checkConstraints"
	FeatureChangeDataFeed       = "changeDataFeed"
	FeatureGeneratedColumns     = "generatedColumns"
	FeatureColumnMapping        = "columnMapping"
	FeatureIdentityColumns      = "identityColumns"
	FeatureDeletionVectors      = "deletionVectors"
	FeatureTimestampNTZ         = "timestampNtz"
	FeatureTypeWidening         = "typeWidening"
	FeatureTypeWideningPreview  = "typeWidening-preview"
	FeatureV2Checkpoint         = "v2Checkpoint"
	FeatureVacuumProtocolCheck  = "vacuumProtocolCheck"
	FeatureDomainMetadata       = "domainMetadata"
	FeatureRowTracking          = "rowTracking"
	FeatureClustering           = "clustering"
	FeatureInCommitTimestamp    = "inCommitTimestamp"
	FeatureAllowColumnDefaults  = "allowColumnDefaults"
	FeatureCheckpointProtection = "checkpointProtection"
)

// Table properties that concern the log.
const (
	PropAppendOnly            = "delta.appendOnly"
	PropIsolationLevel        = "delta.isolationLevel"
	PropEnableDVs             = "delta.enableDeletionVectors"
	PropEnableCDF             = "delta.enableChangeDataFeed"
	PropEnableICT             = "delta.enableInCommitTimestamps"
	PropICTEnablementVersion  = "delta.inCommitTimestampEnablementVersion"
	PropICTEnablementTime     = "delta.inCommitTimestampEnablementTimestamp"
	PropEnableRowTracking     = "delta.enableRowTracking"
	PropRowTrackingSuspended  = "delta.rowTrackingSuspended"
	PropRowIDColumn           = "delta.rowTracking.materializedRowIdColumnName"
	PropRowVersionColumn      = "delta.rowTracking.materializedRowCommitVersionColumnName"
	PropCheckpointInterval    = "delta.checkpointInterval"
	PropCheckpointPolicy      = "delta.checkpointPolicy"
	PropProtectedBefore       = "delta.requireCheckpointProtectionBeforeVersion"
	PropStatsAsJSON           = "delta.checkpoint.writeStatsAsJson"
	PropStatsAsStruct         = "delta.checkpoint.writeStatsAsStruct"
	PropDeletedFileRetention  = "delta.deletedFileRetentionDuration"
	PropTxnRetention          = "delta.setTransactionRetentionDuration"
	PropLogRetention          = "delta.logRetentionDuration"
	PropEnableLogCleanup      = "delta.enableExpiredLogCleanup"
	PropColumnMappingMode     = "delta.columnMapping.mode"
	PropMaxColumnID           = "delta.columnMapping.maxColumnId"
	PropEnableTypeWidening    = "delta.enableTypeWidening"
	PropStatsColumns          = "delta.dataSkippingNumIndexedCols"
	PropStatsColumnNames      = "delta.dataSkippingStatsColumns"
	PropCompressionCodec      = "delta.parquet.compression.codec"
	PropParquetVersion        = "delta.parquet.format.version" // 1.…: use only the encodings of version 1 in files
	metaKeyInvariants         = "delta.invariants"
	metaKeyGenerated          = "delta.generationExpression"
	metaKeyIdentity           = "delta.identity."
	propConstraintPrefix      = "delta.constraints."
	domainRowTracking         = "delta.rowTracking"
	tagRowIDsPreserved        = "delta.rowTracking.preserved"
	columnMappingNone         = "none"
	columnMappingPhysicalName = "delta.columnMapping.physicalName"
)

// feature is our support for a table feature of PROTOCOL.md.
type feature struct {
	reader bool // readers must support it, too
	read   bool // we can read tables that have it
	write  bool // we can write tables that have it, provided that writable() agrees
	// legacyReader and legacyWriter are the versions that imply it, or 0.
	legacyReader, legacyWriter int
	who                        string // software that can open such a table if we cannot
}

var features = map[string]feature{
	FeatureAppendOnly:              {read: true, write: true, legacyWriter: 2},
	FeatureInvariants:              {read: true, write: true, legacyWriter: 2},
	FeatureCheckConstraints:        {read: true, write: true, legacyWriter: 3},
	FeatureChangeDataFeed:          {read: true, write: true, legacyWriter: 4},
	FeatureGeneratedColumns:        {read: true, write: true, legacyWriter: 4},
	FeatureColumnMapping:           {reader: true, read: true, write: true, legacyReader: 2, legacyWriter: 5},
	FeatureIdentityColumns:         {read: true, write: true, legacyWriter: 6},
	FeatureDeletionVectors:         {reader: true, read: true, write: true},
	FeatureTimestampNTZ:            {reader: true, read: true, write: true},
	FeatureTypeWidening:            {reader: true, read: true, write: true},
	FeatureTypeWideningPreview:     {reader: true, read: true, write: true},
	FeatureV2Checkpoint:            {reader: true, read: true, write: true},
	FeatureVacuumProtocolCheck:     {reader: true, read: true, write: true},
	FeatureDomainMetadata:          {read: true, write: true},
	FeatureRowTracking:             {read: true, write: true},
	FeatureClustering:              {read: true, write: true},
	FeatureInCommitTimestamp:       {read: true, write: true},
	FeatureAllowColumnDefaults:     {read: true, write: true},
	FeatureCheckpointProtection:    {read: true, write: true},
	"icebergCompatV1":              {read: true, who: "Spark with Delta 3.0 or newer"},
	"icebergCompatV2":              {read: true, who: "Spark with Delta 3.1 or newer"},
	"icebergCompatV3":              {read: true, who: "Spark with Delta 4.1 or newer"},
	"icebergWriterCompatV1":        {read: true, who: "Delta Kernel (Java)"},
	"icebergWriterCompatV3":        {read: true, who: "Delta Kernel (Java)"},
	"coordinatedCommits-preview":   {read: true, who: "the catalog that coordinates its commits"},
	"materializePartitionColumns":  {read: true, who: "Spark with Delta 4.1 or newer"},
	"collations-preview":           {read: true, who: "Spark with Delta 4.0 or newer"},
	"collations":                   {read: true, who: "Spark with Delta 4.0 or newer"},
	"redirectWriterOnly-preview":   {read: true, who: "Spark with Delta 4.0 or newer, which writes the table that this one points to"},
	"variantType":                  {reader: true, read: true, who: "Spark with Delta 4.0 or newer, delta-kernel-rs"},
	"variantType-preview":          {reader: true, read: true, who: "Spark with Delta 4.0 or newer, delta-kernel-rs"},
	"variantShredding-preview":     {reader: true, who: "Spark with Delta 4.0 or newer"},
	"variantShredding":             {reader: true, who: "Spark with Delta 4.0 or newer"},
	"redirectReaderWriter-preview": {reader: true, who: "Spark with Delta 4.0 or newer, which reads the table that this one points to"},
	"catalogManaged":               {reader: true, who: "an engine that uses the table's catalog"},
	"catalogOwned":                 {reader: true, who: "an engine that uses the table's catalog"},
	"catalogOwned-preview":         {reader: true, who: "an engine that uses the table's catalog"},
	"geospatial":                   {reader: true, who: "Spark with Delta 4.2 or newer"},
	"adaptiveMetadata-preview":     {reader: true, who: "Spark with Delta 4.2 or newer"},
}

// ErrUnsupported is wrapped by every UnsupportedError.
var ErrUnsupported = errors.New("the table needs an unsupported feature")

// UnsupportedError lists the features of a table that prevent reading or writing it.
type UnsupportedError struct {
	Write    bool     // the table can be read, but not written
	Features []string // by name; empty if a version or a property is the reason
	Reason   string
}

// Error implements error.
func (e *UnsupportedError) Error() string {
	verb := "read"
	if e.Write {
		verb = "written"
	}

	var b strings.Builder
	fmt.Fprintf(&b, "the table can't be %s here: ", verb)
	if len(e.Features) == 0 {
		b.WriteString(e.Reason)
		return b.String()
	}

	for i, f := range e.Features {
		if i > 0 {
			b.WriteString("; ")
		}
		fmt.Fprintf(&b, "feature %s is not supported", f)
		if who := features[f].who; who != "" {
			fmt.Fprintf(&b, " (use %s)", who)
		} else {
			b.WriteString(" (use a newer release, or the engine that wrote the table)")
		}
	}

	return b.String()
}

// Unwrap returns ErrUnsupported.
func (e *UnsupportedError) Unwrap() error { return ErrUnsupported }

// Has reports whether the protocol includes a feature, by name or through a legacy version.
func (p *Protocol) Has(name string) bool {
	if p.MinWriterVersion >= 7 {
		return p.HasWriterFeature(name)
	}
	f, ok := features[name]
	return ok && f.legacyWriter > 0 && p.MinWriterVersion >= f.legacyWriter
}

// readable returns an error unless we support everything that readers must support.
func readable(p *Protocol) error {
	if p.MinReaderVersion > 3 {
		return &UnsupportedError{
			Reason: fmt.Sprintf(
				"it requires reader protocol version %d, but Sluice supports versions up to 3 (try a newer release)", p.MinReaderVersion),
		}
	}

	if p.MinReaderVersion < 3 {
		return nil
	}

	if p.MinWriterVersion < 7 {
		return &UnsupportedError{
			Reason: fmt.Sprintf(
				"its protocol is not valid: reader version 3 with writer version %d", p.MinWriterVersion),
		}
	}

	var bad []string
	for _, name := range p.ReaderFeatures {
		if !features[name].read {
			bad = append(bad, name)
		}
	}

	if len(bad) > 0 {
		return &UnsupportedError{Features: bad}
	}
	return nil
}

// maintainable returns an error unless we may rewrite the files of such a table and delete those that it does not use.
func maintainable(p *Protocol, s schema.Schema) error {
	if err := readable(p); err != nil {
		return err
	}

	if p.MinWriterVersion > 7 {
		return &UnsupportedError{
			Write: true,
			Reason: fmt.Sprintf("it requires writer protocol version %d, but Sluice supports versions up to 7 (try a newer release)",
				p.MinWriterVersion),
		}
	}

	var bad []string
	if p.MinWriterVersion == 7 {
		for _, name := range p.WriterFeatures {
			// delta-rs adds variantType to tables without such a column when it sets a property.
			unused := strings.HasPrefix(name, "variantType") && features[name].read && !hasVariant(s)
			if !features[name].write && !unused {
				bad = append(bad, name)
			}
		}
	}

	if len(bad) > 0 {
		return &UnsupportedError{Write: true, Features: bad}
	}
	return nil
}

// writable returns an error unless we may add rows to a table with this protocol, metadata and schema.
func writable(p *Protocol, m *Metadata, s schema.Schema) error {
	if err := maintainable(p, s); err != nil {
		return err
	}
	refuse := func(format string, args ...any) error {
		return &UnsupportedError{Write: true, Reason: fmt.Sprintf(format, args...)}
	}

	// Features that only matter when they are used, and then need SQL.
	if p.Has(FeatureCheckConstraints) {
		for k := range m.Configuration {
			if after, ok := strings.CutPrefix(k, propConstraintPrefix); ok {
				return refuse("it has the check constraint %s, which Sluice cannot evaluate; drop it in Spark: "+
					"ALTER TABLE … DROP CONSTRAINT %[1]s", after)
			}
		}
	}

	var reason error
	walkFields(s.Fields, func(path string, f *schema.Field) {
		if reason != nil {
			return
		}

		for k := range f.Metadata {
			switch {
			case k == metaKeyInvariants && p.Has(FeatureInvariants):
				reason = refuse("column %s has an invariant, which Sluice cannot evaluate (write the table with Spark)", path)
			case k == metaKeyGenerated && p.Has(FeatureGeneratedColumns):
				reason = refuse("column %s is generated, and Sluice cannot compute its values (write the table with Spark)", path)
			case strings.HasPrefix(k, metaKeyIdentity) && p.Has(FeatureIdentityColumns):
				reason = refuse("column %s is an identity column (write the table with Spark)", path)
			}
		}
	})
	return reason
}

// hasVariant reports whether a schema contains the type variant, at any depth.
func hasVariant(s schema.Schema) bool {
	found := false
	walkFields(s.Fields, func(_ string, f *schema.Field) { found = found || isVariant(&f.Type) })
	return found
}

// isVariant reports whether a type is variant, or an array or map of it.
func isVariant(t *schema.Type) bool {
	switch t.Kind {
	case schema.Array:
		return isVariant(t.Elem)
	case schema.Map:
		return isVariant(t.Key) || isVariant(t.Elem)
	}
	return t.Kind == schema.Variant
}

// walkFields visits all fields of a schema, including those of structs in arrays and maps.
func walkFields(fields []schema.Field, visit func(path string, f *schema.Field)) {
	var inType func(path string, t *schema.Type)
	inFields := func(prefix string, fs []schema.Field) {
		for i := range fs {
			path := prefix + fs[i].Name
			visit(path, &fs[i])
			inType(path, &fs[i].Type)
		}
	}

	inType = func(path string, t *schema.Type) {
		switch t.Kind {
		case schema.Struct:
			inFields(path+".", t.Fields)
		case schema.Array:
			inType(path+".element", t.Elem)
		case schema.Map:
			inType(path+".key", t.Key)
			inType(path+".value", t.Elem)
		}
	}
	inFields("", fields)
}

// WithFeatures returns the protocol upgraded to include the named features. The versions become 7, and 3 if a feature
// concerns readers; then the features that the old versions implied must be listed. It fails for unknown names and does
// not change p.
func (p *Protocol) WithFeatures(names ...string) (*Protocol, error) {
	up := &Protocol{
		MinReaderVersion: p.MinReaderVersion,
		MinWriterVersion: p.MinWriterVersion,
		ReaderFeatures:   slices.Clone(p.ReaderFeatures),
		WriterFeatures:   slices.Clone(p.WriterFeatures),
	}

	for _, name := range names {
		f, ok := features[name]
		if !ok {
			return nil, fmt.Errorf("%q is not a known table feature", name)
		}
		if p.Has(name) && (!f.reader || p.MinReaderVersion < 3 || p.HasReaderFeature(name)) {
			continue
		}

		up.toFeatures(f.reader)
		if f.reader && !up.HasReaderFeature(name) {
			up.ReaderFeatures = append(up.ReaderFeatures, name)
		}
		if !up.HasWriterFeature(name) {
			up.WriterFeatures = append(up.WriterFeatures, name)
		}
	}

	return up, nil
}

// toFeatures replaces a version number by a list of features.
func (p *Protocol) toFeatures(reader bool) {
	oldReader, oldWriter := p.MinReaderVersion, p.MinWriterVersion
	implied := make([]string, 0, 8)
	for name, f := range features {
		if f.legacyWriter > 0 && f.legacyWriter <= oldWriter && oldWriter < 7 {
			implied = append(implied, name)
		}
	}

	slices.Sort(implied)
	if oldWriter < 7 {
		p.MinWriterVersion = 7
		p.WriterFeatures = append([]string{}, implied...)
	}

	if reader && oldReader < 3 {
		p.MinReaderVersion = 3
		p.ReaderFeatures = []string{}
		for _, name := range p.WriterFeatures {
			if f := features[name]; f.reader && f.legacyReader > 0 && f.legacyReader <= oldReader {
				p.ReaderFeatures = append(p.ReaderFeatures, name)
			}
		}
	}
}

func (p *Protocol) equal(o *Protocol) bool {
	return p.MinReaderVersion == o.MinReaderVersion && p.MinWriterVersion == o.MinWriterVersion &&
		sameSet(p.ReaderFeatures, o.ReaderFeatures) && sameSet(p.WriterFeatures, o.WriterFeatures)
}

func sameSet(a, b []string) bool {
	if len(a) != len(b) {
		return false
	}
	for _, x := range a {
		if !slices.Contains(b, x) {
			return false
		}
	}
	return true
}
