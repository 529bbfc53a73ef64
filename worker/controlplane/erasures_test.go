package controlplane_test

import ()
