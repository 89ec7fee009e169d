"""Microsoft's emulator of Azure Blob Storage."""

import base64
import hmac
import subprocess
from urllib.parse import urlencode

from harness import CACHE, DIR, Server, free_port
from pyarrow.fs import AzureFileSystem

VERSION = "3.35.0"


class Azurite(Server):
    """One account with the container `lake`. `files` reads it with Microsoft's C++ library."""

    ACCOUNT, KEY = "shop", base64.b64encode(b"the key of the account").decode()

    def __init__(self) -> None:
        folder, port = CACHE / f"azurite-{VERSION}", free_port()
        if not (folder / "complete").exists():
            subprocess.run(["npm", "install", "--silent", "--no-audit", "--ignore-scripts", "--prefix", folder, f"azurite@{VERSION}"], check=True)
            (folder / "complete").touch()
        options = ["--disableTelemetry", "--skipApiVersionCheck", "--blobHost", "127.0.0.1", "--blobPort", port, "--location", DIR]
        super().__init__("azurite", [folder / "node_modules/.bin/azurite-blob", *options], port, {"AZURITE_ACCOUNTS": f"{self.ACCOUNT}:{self.KEY}"})
        address = {"authority": f"127.0.0.1:{port}", "scheme": "http"}
        addresses = {f"{api}_storage_{part}": value for api in ("blob", "dfs") for part, value in address.items()}
        self.files = AzureFileSystem(self.ACCOUNT, account_key=self.KEY, **addresses)
        self.files.create_dir("lake")

    def signature(self) -> str:
        """A shared access signature for the whole account."""
        terms = {"sp": "rwdlc", "ss": "b", "srt": "sco", "st": "", "se": "2100-01-01T00:00:00Z", "sip": "", "spr": "", "sv": "2019-12-12"}
        digest = hmac.digest(base64.b64decode(self.KEY), "\n".join([self.ACCOUNT, *terms.values(), ""]).encode(), "sha256")
        return urlencode({name: value for name, value in terms.items() if value} | {"sig": base64.b64encode(digest).decode()})
