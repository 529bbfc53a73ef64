package arch

import (
	"go/ast"
	"go/parser"
	"go/types"
	"maps"
	"regexp"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// assertionExceptions are the files that may ask at run time what a bucket or a cluster is, with the reasons.
var assertionExceptions = map[string]string{
	"internal/lake/objstore/middleware/wrapper.go": "it looks inside the layers of a lake",
	"worker/runtime.go":                            "a worker without a coordinator has no class.Cluster",
	"worker/leaseguard.go":                         "a worker without a coordinator has no lease",
}

// The sources are only parsed, so a bucket or a cluster is recognized by its name, or by what is asked of it. The Lake of package api
// is not a bucket.
var (
	assertedValue = regexp.MustCompile(`(^|\.)([bB]ucket|[lL]ake|[cC]luster|Ownership|Versions|port|coord)(\(\))?$`)
	assertedType  = regexp.MustCompile(`\b(store|lakelayer|clusterport)\.|` +
		`\b(Bucket|ReadInto|RemoveLeftovers|Cluster|Lease|CanRequire)\b|^interface.*\bownership\.`)
)

func asksBucketOrCluster(pkg string, a *ast.TypeAssertExpr) bool {
	value := types.ExprString(a.X)
	if pkg == "api" && value == "s.Lake" {
		return false
	}
	return assertedValue.MatchString(value) || (a.Type != nil && assertedType.MatchString(types.ExprString(a.Type)))
}

func TestNoTypeAssertionsOnBucketsAndClusters(t *testing.T) {
	unused := maps.Clone(assertionExceptions)
	for _, s := range sources(t) {
		if s.test || s.generated {
			continue
		}

		for n := range ast.Preorder(s.file) {
			if a, ok := n.(*ast.TypeAssertExpr); ok && asksBucketOrCluster(s.pkg, a) {
				delete(unused, s.path)
				if assertionExceptions[s.path] == "" {
					t.Errorf("%s asks for the type of %s, which any wrapper changes: use lakelayer.Find for a bucket, or add the method to "+
						"clusterport.Cluster.", s.path, types.ExprString(a.X))
				}
			}
		}
	}

	for path := range unused {
		t.Errorf("%s needs no exception any more: remove it from assertionExceptions.", path)
	}
}

func TestWhichTypeAssertionsAreRefused(t *testing.T) {
	for code, want := range map[string]bool{
		"t.Bucket().(fast)":           true,
		"b.(store.IntoReader)":        true,
		"b.(*file.Bucket)":            true,
		"r.Options.Ownership.(gate)":  true,
		"transport.(*http.Transport)": false,

		"c.(interface{ Members() []ownership.Member })": true,
		"id.(ownership.TaskID)":                         false,
	} {
		expect.Equal(t, asksBucketOrCluster("worker", expect.Must(parser.ParseExpr(code)).(*ast.TypeAssertExpr)), want, code)
	}
}
