package cli

import (
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
)

func TestMirrorFromSettings(t *testing.T) {
	t.Parallel()
	host := ports.Address(t) // nothing listens there
	url := "postgres://app@" + host + "/shop"
	o := &operator{t: t}
	o.run(exitUsage, "mirror", "URL is missing", "mirror.url")
	o.run(exitFailure, "mirror postgres://app:hush@"+host+"/shop", "process list", "!hush")
	o.run(exitFailure, "mirror "+url+" database.password=hush", "process list", "!hush")
	o.run(exitFailure, "mirror --set mirror.url="+url+" --set mirror.databases.crm.url=mysql://app@"+host+"/crm", "/shop cannot be mirrored",
		"/crm cannot be mirrored", "!process list")
	o.run(exitUsage, "mirror "+url+" --set mirror.url="+url, "both in the settings and on the command line")
	o.run(exitUsage, "mirror --set mirror.url="+url+" --set mirror.databases.shop.url="+url, "both have the name shop")
	o.run(exitUsage, "mirror --set mirror.databases.a.url="+url+" --set mirror.properties.colour=red", "mirror.databases.a: colour")
	o.run(exitUsage, "serve --set mirror.url="+url, "use `sluice mirror`")
}

func TestPrecedenceInMirror(t *testing.T) {
	t.Parallel()
	a := &app{environ: []string{"PGPASSWORD=client"}}
	for url, want := range map[string]string{"postgres://app@db/shop": "setting", "postgres://app:url@db/shop": "url"} {
		own := settings.Database{URL: url, Password: "setting", Properties: map[string]string{"slot.name": "own", "publication.name": "own"}}
		common := map[string]string{"slot.name": "common", "silver.scd.type": "2"}
		d, err := a.mirroredDatabase("two", own, common, []string{"publication.name=pair"})
		if err != nil {
			t.Fatal(err)
		}

		c := d.Source.Config
		if c["database.password"] != want || c["slot.name"] != "own" || c["publication.name"] != "pair" || c["topic.prefix"] != "two" ||
			d.Sink["silver.scd.type"] != "2" {
			t.Errorf("%s: source %v, sink %v", url, c, d.Sink)
		}
	}
}

func TestWhichArgumentsShowAPassword(t *testing.T) {
	t.Parallel()

	for pair, want := range map[string]bool{
		"database.password=p":           true,
		"mongodb.password=p":            true,
		"mirror.databases.a.password=p": true,
		"database.password=${env:P}":    false,
		"mirror.name=p":                 false,
	} {
		expect.Equal(t, new(app).showsPassword(pair), want, pair)
	}
}
