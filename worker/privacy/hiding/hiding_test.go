package hiding

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
)

func TestAColumnMustBeInAllIncludeLists(t *testing.T) {
	for _, c := range []struct{ own, transform, renames, want string }{
		{own: "id,mail", want: "id,mail"},
		{transform: "id,mail", want: "id,mail"},
		{own: "id,mail,ssn", transform: "ID,mail,city", want: "id,mail"},
		{own: "id,mail,ssn", transform: "id,email", renames: "email:mail", want: "id,mail"},
		{own: "id,home.city", transform: "id,home", want: "id,home.city"},
		{own: "ssn", transform: "id", want: noColumn},
		{},
	} {
		props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "lake.url": "mem://lake"}
		if c.own != "" {
			props[config.IncludeKey] = c.own
		}

		if c.transform != "" {
			props["transforms"] = "r"
			props["transforms.r.type"] = "ReplaceField$Value"
			props["transforms.r.include"] = c.transform
			props["transforms.r.renames"] = c.renames
		}

		sink, err := config.Parse(props, config.Defaults{})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(Included(sink, "t"), ","); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
