"""What the transfers in libraries/ share."""

import contextlib

from login import Login

STYLES = ["plain", "catch-own", "catch-any"]


class Declined(Exception):
    """The application's own exception."""


class Transfer(Login):
    """One run of a program."""

    def __init__(self, style, port, account):
        super().__init__(port, "bank")
        self.style = style
        self.debit = account
        self.fee = account + 1
        self.credit = account + 2
        self.charged = False

    @contextlib.contextmanager
    def handler(self):
        """Surrounds the nested block, and catches what the style catches."""
        caught = {"plain": (), "catch-own": Declined, "catch-any": Exception}[self.style]
        with contextlib.suppress(caught):
            yield
            self.charged = True

    def finish_block(self):
        """Is the last action in the nested block."""
        if self.style == "catch-own":
            raise Declined()


def run_transfer(function, style, port, account):
    transfer = Transfer(style, port, account)
    function(transfer)
    return "charged" if transfer.charged else "committed"
