"""The stage that a page shows. It is part of the page's URL, so each tab and each bookmark has its own.

Templates and handlers write plain paths. `Scope.keep` adds the stage to each link, form and redirect.
"""

import html
import re
import urllib.parse
from dataclasses import dataclass
from typing import Final

from components.naming import stages

PARAMETER: Final = "third_party_id"
"""The query parameter that selects a stage, as in the API."""
ALL: Final = "*"
"""The value of that parameter for all stages that the user can access."""

_NEEDS_STAGE: Final = re.compile(r"/console(?!/(?:functions|tenants|static)/)(?:/.*)?")
"""The paths of the pages that do not name a stage."""
# Users' text cannot match these two, because its quotes and brackets are escaped.
_ADDRESS: Final = re.compile(r'(href|action)="(/console[^"]*)"')
_SEARCH_FORM: Final = re.compile(r'<form(?![^>]* method="post")[^>]*>')


@dataclass(frozen=True)
class Scope:
    """One stage. Without a tenant ID, it is false, and stands for all stages that the user can access."""

    tenant_id: str = ""

    def __bool__(self) -> bool:
        return bool(self.tenant_id)

    @property
    def tenant(self) -> str:
        """The name of the tenant."""
        return stages.owner_of(self.tenant_id)

    @property
    def stage(self) -> str:
        """The name of the stage."""
        return stages.stage_of(self.tenant_id) or stages.PRODUCTION

    @property
    def is_production(self) -> bool:
        """Whether it is the default stage of its tenant."""
        return self.stage == stages.PRODUCTION

    @property
    def order(self) -> tuple[str, bool, str]:
        """The sort key. Production precedes a tenant's other stages, and `pr-9` precedes `pr-10`."""
        padded = re.sub(r"\d+", lambda digits: digits[0].zfill(20), self.stage)
        return self.tenant, not self.is_production, padded

    @property
    def flags(self) -> str:
        """The `kn-lambda` flags that select it, with a leading space."""
        stage = "" if self.is_production else f" --stage {self.stage}"
        return f" --tenant {self.tenant}{stage}" if self else ""

    @property
    def home(self) -> str:
        """The URL of its start page. Without a parameter, that page would choose a stage."""
        return self.url("/console")

    def url(self, path: str, **parameters: str) -> str:
        """Return the URL of a page in this scope, from whichever scope. Empty parameters are omitted."""
        return format_url(path, **{PARAMETER: self.tenant_id or ALL}, **parameters)

    def keep(self, address: str) -> str:
        """Return a URL of the console in this scope, unless it names a scope itself."""
        parts = urllib.parse.urlsplit(address)
        if not (self and _NEEDS_STAGE.fullmatch(parts.path)) or PARAMETER in urllib.parse.parse_qs(
            parts.query
        ):
            return address
        return parts._replace(query=f"{PARAMETER}={self.tenant_id}&{parts.query}".rstrip("&")).geturl()

    def keep_in_page(self, page: str) -> str:
        """Return a page whose links and forms stay in this scope."""
        page = _ADDRESS.sub(
            lambda link: f'{link[1]}="{html.escape(self.keep(html.unescape(link[2])))}"', page
        )
        # Browsers replace the query of a form that is submitted with GET.
        field = f'<input type="hidden" name="{PARAMETER}" value="{html.escape(self.tenant_id or ALL)}">'
        return _SEARCH_FORM.sub(lambda form: form[0] + field, page)

    def includes(self, tenant_id: str) -> bool:
        """Return whether a page in this scope shows the objects of a stage. It checks no permission."""
        return self.tenant_id in ("", tenant_id)

    def as_filter(self, credential_scope: str) -> str:
        """Return the tenant filter for a list of runs or plans. See `stages.includes`."""
        return stages.exact_scope(self.tenant_id) if self else credential_scope


def format_url(path: str, **parameters: str) -> str:
    """Return a URL with the parameters that are not empty."""
    values = {name: text for name, text in parameters.items() if text}
    query = urllib.parse.urlencode(values, safe="*", errors="replace")
    return f"{path}?{query}" if query else path
