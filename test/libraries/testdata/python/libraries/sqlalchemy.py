"""SQLAlchemy's Session with begin_nested, on PyMySQL."""

from sqlalchemy import column, select, table, update
from sqlalchemy.orm import Session

from sqlalchemy_setup import open_engine

accounts = table("accounts", column("id"), column("balance"))
rates = table("rates", column("rate"))


def add(session, account, amount):
    session.execute(update(accounts).where(accounts.c.id == account).values(balance=accounts.c.balance + amount))


def run(transfer):
    with open_engine(transfer) as engine, Session(engine) as session, session.begin():
        add(session, transfer.debit, -10)
        session.scalar(select(rates))
        with transfer.handler(), session.begin_nested():
            session.scalar(select(rates))
            add(session, transfer.fee, 1)
            transfer.finish_block()
        add(session, transfer.credit, 10)
