package access

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// soleAccountRules returns the rules of a guard that has no file of them. They grant everything to the one account that exists now. If
// there can be more accounts, the error contains a file to begin with.
func (g *Guard) soleAccountRules() (*Rules, error) {
	accounts := g.accounts()
	var cause string
	switch {
	case g.oidc != nil:
		cause = "access.oidc.issuer admits every account of the provider"
		accounts = append(accounts, "oidc:NAME")
	case g.c.Certificates:
		cause = "rest.tls.client.ca admits every certificate of the authority"
		accounts = append(accounts, "cert:COMMON-NAME")
	case len(accounts) > 1:
		cause = fmt.Sprintf("there are %d accounts", len(accounts))
	default:
		return GrantAll(accounts...), nil
	}

	// The Helm chart's hooks drain nodes as admin.
	first := max(0, slices.Index(accounts, "admin"))
	admin := strconv.Quote(accounts[first])
	var others []string
	for _, name := range slices.Delete(accounts, first, first+1) {
		others = append(others, strconv.Quote(name))
	}

	return nil, fmt.Errorf(`%s, but only a sole account needs no rules. Set access.rules to a file like this one, and give each name the `+
		`role that it needs (docs/access.md):
    roles:
      admin: [%s]
      operator: []
      reader: [%s]
    data:
      "*": [%[2]s]`, cause, admin, strings.Join(others, ", "))
}

// accounts returns the distinct names in the files, with those of users first.
func (g *Guard) accounts() []string {
	var names []string
	if g.users != nil {
		names = slices.Sorted(maps.Keys(g.users.current()))
	}
	if g.tokens == nil {
		return names
	}

	for _, name := range slices.Sorted(maps.Values(g.tokens.current())) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
