package types

import ()
