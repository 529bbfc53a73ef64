package mongo

import (
	"regexp"
	"regexp/syntax"

	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"

	"sluice.io/sluice/connectors/capture"
)

// rowOperations are the values of operationType that change a document.
var rowOperations = bson.A{"insert", "update", "replace", "delete"}

func object(name string, value any) bson.D { return bson.D{{Key: name, Value: value}} }

// pipeline returns the stages of the change stream for a scope. They keep the documents of excluded collections in the server.
//
// An excluded change within a transaction is still sent, but without its document. It counts for the ordinals of the changes after it,
// and those must not depend on the lists: a transaction that was sent in part is sent again, perhaps after the lists have changed.
func pipeline(o *capture.Options, scope string) driver.Pipeline {
	split := object("$changeStreamSplitLargeEvent", bson.D{})
	conditions := listConditions(o.Tables, object("$concat", bson.A{"$ns.db", ".", "$ns.coll"}))
	if scope == "" {
		conditions = append(conditions, listConditions(o.Schemas, "$ns.db")...)
	}
	if len(conditions) == 0 {
		return driver.Pipeline{split}
	}

	selected := object("$and", conditions)
	ifSelected := func(member string) bson.E {
		return bson.E{Key: member, Value: object("$cond", bson.A{selected, "$" + member, "$$REMOVE"})}
	}
	return driver.Pipeline{
		object("$match", object("$or", bson.A{
			object("operationType", object("$nin", rowOperations)),
			object("txnNumber", object("$exists", true)),
			object("$expr", selected),
		})),
		object("$set", bson.D{ifSelected("fullDocument"), ifSelected("updateDescription")}),
		split,
	}
}

// listConditions returns aggregation expressions that are all true if the lists select the value of the expression name.
func listConditions(l capture.List, name any) (conditions bson.A) {
	if len(l.Include) > 0 {
		conditions = append(conditions, matchesAny(l.Include, name))
	}
	if len(l.Exclude) > 0 {
		conditions = append(conditions, object("$not", bson.A{matchesAny(l.Exclude, name)}))
	}
	return conditions
}

func matchesAny(patterns []*regexp.Regexp, name any) bson.D {
	var matches bson.A
	for _, p := range patterns {
		arguments := bson.D{{Key: "input", Value: name}, {Key: "regex", Value: object("$literal", serverPattern(p))}}
		matches = append(matches, object("$regexMatch", arguments))
	}
	return object("$or", matches)
}

// serverPattern returns a pattern for PCRE, which the server uses, that matches the same names. Printing the parsed pattern spells out
// the classes and escapes whose meaning differs there.
func serverPattern(p *regexp.Regexp) string {
	parsed, _ := syntax.Parse(p.String(), syntax.Perl) // It has been compiled with these flags.
	var adapt func(*syntax.Regexp)
	adapt = func(re *syntax.Regexp) {
		re.Name = "" // PCRE has stricter rules for the names of groups.
		if re.Op == syntax.OpEndText {
			re.Flags &^= syntax.WasDollar // In PCRE, $ also matches before a final newline.
		}
		for _, sub := range re.Sub {
			adapt(sub)
		}
	}

	adapt(parsed)
	return parsed.String()
}
