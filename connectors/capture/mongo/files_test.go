package mongo

import (
	"slices"
	"testing"

	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/connstring"

	"sluice.io/sluice/connectors/capture"
)

// The limit on the files of a connector must see every file that the driver would read. Parsing these strings opens no connection.
func TestFilesAsTheDriverSeesThem(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"mongodb://db/?", "mongodb://u:p@db/shop?tls=true&", "mongodb://u?x:p@db/?", "mongodb://db/?;w=1;"} {
		for _, name := range []string{"tlsCAFile", "sslCertificateAuthorityFile", "tlsCertificateKey%46ile", "SSLCLIENTCERTIFICATEKEYFILE",
			"%74lsCertificateFile", "tlsPrivate\u212aeyFile", "tlsCAF\u0130le"} {
			for _, path := range []string{"/a/b.pem", "%2Fa%2Fb+c", "/a?b=c#d", "/a%2546"} {
				uri := start + name + "=" + path
				parsed, err := connstring.Parse(uri)
				if err != nil {
					t.Fatalf("%s: %v", uri, err)
				}
				want := parsed.SSLCaFile + parsed.SSLClientCertificateKeyFile + parsed.SSLCertificateFile + parsed.SSLPrivateKeyFile
				if got := capture.MongoFiles(uri); !slices.Equal(got, []string{want}) {
					t.Errorf("%s: %q, but the driver reads %q", uri, got, want)
				}
			}
		}
	}
}
