"""IDs whose short hashes are equal, found by a search."""

from automation.events.model import FunctionId

PREVIEW = FunctionId("northwind-traders..pr-1330", "reconcile-ledger")
PRODUCTION = FunctionId("northwind-traders", "reconcile-ledger-13146")
"""Two functions with the same default name."""

TENANT, OTHER_TENANT = "nor_t_hwi_n.d_s-a", "nor.t.hw.i-n_d.s_a"
"""Two tenants with the same Secret prefix."""

NAME, OTHER_NAME = "r-e-c.o_n-c-i_l_e-a_l_l_s", "r-e-c.o_n-c_i.l.e.a_l.l_s"
"""Two functions of one tenant with the same Secret."""

LEDGER = FunctionId("acme-corp", "ledger")
SQUATTER = FunctionId("acme", f"{LEDGER.name.removeprefix('lambda-acme-')}-00002")
"""The default name of SQUATTER is that of the second revision of LEDGER."""
