package access

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

func everybody(t *testing.T) string { return write(t, "rules", `roles: {admin: ["*"]}`) }

func TestSeveralAccountsNeedRules(t *testing.T) {
	t.Parallel()
	users := write(t, "users", "ana:"+hash(t, "a"))
	for admin, c := range map[string]Config{
		"ana":              {Users: write(t, "users", "bob:"+hash(t, "b")+"\nana:"+hash(t, "a"))},
		"admin":            {Users: users, Tokens: write(t, "tokens", "admin:"+HashToken("1")+"\nprometheus:"+HashToken("2"))},
		"oidc:NAME":        {OIDC: OIDC{Issuer: "https://id.invalid", Audience: "sluice"}},
		"cert:COMMON-NAME": {Certificates: true},
	} {
		_, err := New(c)
		if err == nil {
			t.Fatalf("%+v is accepted", c)
		}

		_, printed, _ := strings.Cut(err.Error(), "\n")
		c.Rules = write(t, "rules", printed)
		g := expect.Must(New(c))
		expect.Equal(t, g.Role(Caller{Name: admin}), Admin, printed)
		expect.NoError(t, g.Reads(Caller{Name: admin}, "silver/orders"))
		expect.Equal(t, g.Role(Caller{Name: "prometheus"}) < Operator, true, printed)
	}
}

func TestASoleAccountRotatesAndALaterOneGetsNothing(t *testing.T) {
	t.Parallel()
	lines := "ana:" + hash(t, "new") + "\n"
	users := write(t, "users", "ana:"+hash(t, "old")+"\n"+lines)
	g := expect.Must(New(Config{Users: users, Tokens: write(t, "tokens", "ana:"+HashToken("slc_1")+"\nana:"+HashToken("slc_2"))}))
	who := func(name, password string) Caller {
		return expect.Must(g.Who(request(func(r *http.Request) { r.SetBasicAuth(name, password) })))
	}

	for _, password := range []string{"old", "new", "slc_1", "slc_2", "old", "new"} {
		expect.NoError(t, g.Can(who("ana", password), Administer))
	}
	old, current := who("ana", "old"), who("ana", "new")

	expect.NoError(t, os.WriteFile(users, []byte(lines+"bob:"+hash(t, "b")), 0o600))
	g.users.checked = time.Time{}
	expect.Equal(t, refusal(g.Still(t.Context(), old)), http.StatusUnauthorized)
	expect.NoError(t, g.Still(t.Context(), current))

	bob := who("bob", "b")
	for _, err := range []error{g.Can(bob, Read), g.Reads(bob, "gold/revenue"), g.Commands(bob, "crm")} {
		expect.Equal(t, refusal(err), http.StatusForbidden)
	}
}
