package blob

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"gocloud.dev/blob/azureblob"
)

// azureServiceURL returns the URL of the service that the environment and the parameters of a lake's URL name, with the SAS token if there
// is one. gocloud.dev would allow only Microsoft's public domains and an emulator on this machine.
func azureServiceURL(parameters url.Values) (*url.URL, error) {
	o := azureblob.NewDefaultServiceURLOptions()
	for name, values := range parameters {
		if err := setAzureParameter(o, name, values); err != nil {
			return nil, err
		}
	}

	if o.AccountName == "" {
		return nil, errors.New("the storage account is not known: set AZURE_STORAGE_ACCOUNT")
	}
	protocol := cmp.Or(o.Protocol, "https")
	if protocol != "http" && protocol != "https" {
		return nil, fmt.Errorf("the protocol is %q: use http or https", protocol)
	}

	service := protocol + "://" + azureLocation(o)
	if o.SASToken != "" {
		service += "?" + o.SASToken
	}

	at, err := url.Parse(service)
	if err != nil {
		return nil, errors.New("the account and the domain do not form a valid URL") // the error of Parse would show the token
	}
	return at, nil
}

func setAzureParameter(o *azureblob.ServiceURLOptions, name string, values []string) (err error) {
	if len(values) > 1 {
		return fmt.Errorf("the parameter %s is given %d times: keep one", name, len(values))
	}

	switch name {
	case "storage_account":
		o.AccountName = values[0]
	case "domain":
		o.StorageDomain = values[0]
	case "protocol":
		o.Protocol = values[0]
	case "cdn":
		o.IsCDN, err = strconv.ParseBool(values[0])
	case "localemu":
		o.IsLocalEmulator, err = strconv.ParseBool(values[0])
	default:
		return fmt.Errorf("unknown query parameter %q: use storage_account, domain, protocol, cdn, localemu or timeout", name)
	}

	if err != nil {
		return fmt.Errorf("the parameter %s is %q: use true or false", name, values[0])
	}
	return nil
}

// azureLocation returns the host of a service. For an emulator, the account follows as a path.
func azureLocation(o *azureblob.ServiceURLOptions) string {
	domain := cmp.Or(o.StorageDomain, "blob.core.windows.net")
	isLoopback := strings.HasPrefix(domain, "localhost") || strings.HasPrefix(domain, "127.0.0.1")

	switch {
	case o.IsLocalEmulator, isLoopback:
		return domain + "/" + o.AccountName
	case o.IsCDN:
		return domain
	}
	return o.AccountName + "." + domain
}
