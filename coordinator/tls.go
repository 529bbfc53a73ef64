package coordinator

import (
	"crypto/tls"

	"sluice.io/sluice/coordinator/peer"
)

// tls returns the configuration by which nodes recognise each other: with certificates, with a secret, or nil.
func (c *Coordinator) tls() (*tls.Config, error) {
	switch {
	case c.opts.TLS != (peer.TLSFiles{}):
		return c.opts.TLS.Reloading(c.log)
	case c.opts.PreviousSecret != "":
		return peer.SecretsTLS(c.opts.Secret, c.opts.PreviousSecret)
	case c.opts.Secret != "":
		return peer.SecretTLS(c.opts.Secret)
	}
	return nil, nil
}
