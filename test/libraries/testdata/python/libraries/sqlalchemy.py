"""SQLAlchemy's Session with begin_nested, on PyMySQL."""

from sqlalchemy import URL, column, create_engine, select, table, update
from sqlalchemy.orm import Session

accounts = table("accounts", column("id"), column("balance"))
rates = table("rates", column("rate"))


def add(session, account, amount):
    session.execute(update(accounts).where(accounts.c.id == account).values(balance=accounts.c.balance + amount))


def run(transfer):
    engine = create_engine(URL.create("mysql+pymysql", transfer.user, transfer.password, "127.0.0.1", transfer.port, "bank"))
    try:
        with Session(engine) as session, session.begin():
            add(session, transfer.debit, -10)
            session.scalar(select(rates))
            with transfer.handler(), session.begin_nested():
                session.scalar(select(rates))
                add(session, transfer.fee, 1)
                transfer.finish_block()
            add(session, transfer.credit, 10)
    finally:
        engine.dispose()
