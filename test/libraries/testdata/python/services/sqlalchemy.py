"""SQLAlchemy's ORM and Core."""

import datetime
import decimal
import functools

from sqlalchemy import JSON, BigInteger, FetchedValue, ForeignKey, Numeric, String, bindparam, delete, func, insert, inspect, select, update
from sqlalchemy.dialects import mysql
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, joinedload, mapped_column, relationship, selectinload

from service import program
from sqlalchemy_setup import open_engine

service = program("service/sqlalchemy/pymysql", open_engine)
service_with_pre_ping = program("service/sqlalchemy/pymysql", functools.partial(open_engine, pool_pre_ping=True))
migration = program("migration/sqlalchemy/pymysql", open_engine)


class Row(DeclarativeBase):
    type_annotation_map = {int: BigInteger, str: String(40), decimal.Decimal: Numeric(10, 2)}

    id: Mapped[int] = mapped_column(primary_key=True)
    tenant: Mapped[int]


class Customer(Row):
    __tablename__ = "customers"
    name: Mapped[str]
    city: Mapped[str]
    balance: Mapped[decimal.Decimal] = mapped_column(default=0)


class Product(Row):
    __tablename__ = "products"
    name: Mapped[str]
    price: Mapped[decimal.Decimal]
    stock: Mapped[int]


class Order(Row):
    __tablename__ = "orders"
    customer_id: Mapped[int] = mapped_column(ForeignKey("customers.id"))
    status: Mapped[str]
    details: Mapped[dict | None] = mapped_column(JSON)
    created: Mapped[datetime.datetime] = mapped_column(server_default=FetchedValue())
    customer: Mapped[Customer] = relationship()
    lines: Mapped[list["Line"]] = relationship(cascade="all, delete-orphan", passive_deletes=True, order_by="Line.quantity")


class Line(Row):
    __tablename__ = "order_lines"
    order_id: Mapped[int] = mapped_column(ForeignKey("orders.id", ondelete="CASCADE"))
    product_id: Mapped[int] = mapped_column(ForeignKey("products.id"))
    quantity: Mapped[int]
    product: Mapped[Product] = relationship()


class Counter(Row):
    __tablename__ = "counters"
    hits: Mapped[int]


Row.registry.configure()


def count_hit(key):
    return update(Counter).where(Counter.id == key).values(hits=Counter.hits + 1)


@service
def orm_unit_of_work(run, engine):
    with Session(engine) as session:
        lines = [Line(tenant=run.tenant, product_id=key, quantity=n) for n, key in enumerate([run.first, run.third], 1)]
        customer = Customer(tenant=run.tenant, name="Kim", city="Pune")
        order = Order(tenant=run.tenant, customer=customer, status="new", details={"gift": True}, lines=lines)
        session.add(order)
        session.flush()
        yield order.created is not None
        session.delete(session.get(Order, run.second))
        session.commit()
        yield order.customer.name, [line.quantity for line in order.lines]


@service
def orm_locking(run, engine):
    with Session(engine) as session, session.begin():
        loading = joinedload(Order.customer), selectinload(Order.lines)
        order = session.scalars(select(Order).where(Order.id == run.first).options(*loading)).one()
        for line in order.lines:
            product = session.get(Product, line.product_id, with_for_update=True)
            product.stock -= line.quantity
            yield product.name, product.stock
        order.status = "shipped"


@service
def core(run, engine):
    counters = Counter.__table__
    with engine.begin() as connection:
        rows = [{"id": key, "tenant": run.tenant, "hits": 0} for key in (run.unused, run.also_unused)]
        yield connection.execute(insert(counters), rows).rowcount
        changes = [{"key": run.first, "hits": 7}, {"key": run.unused, "hits": 8}]
        yield connection.execute(update(counters).where(counters.c.id == bindparam("key")), changes).rowcount
        yield connection.execute(delete(counters).where(counters.c.id == run.third)).rowcount
        yield connection.scalar(select(func.sum(counters.c.hits)).where(counters.c.tenant == run.tenant))


@service
def has_table(run, engine):
    """Checks for a table before it appends rows, as pandas' to_sql() does."""
    with engine.begin() as connection:
        yield inspect(connection).has_table("archived_counters")
        yield inspect(connection).has_table("counters")
        yield connection.execute(insert(Counter).values(id=run.unused, tenant=run.tenant, hits=1)).rowcount


@service
def reflection(run, engine):
    with engine.begin() as connection:
        connection.execute(count_hit(run.first))
        inspector = inspect(connection)
        yield inspector.get_table_names()
        yield [column["name"] for column in inspector.get_columns("counters")]


@service
def upsert(run, engine):
    with engine.begin() as connection:
        for key in run.second, run.unused:
            statement = mysql.insert(Counter).values(id=key, tenant=run.tenant, hits=5)
            yield connection.execute(statement.on_duplicate_key_update(hits=Counter.hits + statement.inserted.hits)).rowcount


@service
def nested(run, engine):
    with Session(engine) as session, session.begin():
        for key in run.second, run.unused:
            try:
                with session.begin_nested():
                    session.add(Counter(id=key, tenant=run.tenant, hits=9))
            except IntegrityError as error:
                yield error.orig.args[0]
        yield session.scalars(select(Counter.hits).where(Counter.tenant == run.tenant).order_by(Counter.id)).all()


@service
def streaming(run, engine):
    with engine.begin() as connection:
        query = select(Product.name).where(Product.tenant == run.tenant).order_by(Product.name)
        yield list(connection.scalars(query.execution_options(yield_per=2)))
        connection.execute(count_hit(run.first))


@service_with_pre_ping
def pool_pre_ping(run, engine):
    for key in run.first, run.second:
        with engine.begin() as connection:
            yield connection.execute(count_hit(key)).rowcount


@migration
def create_all(_, engine):
    Row.metadata.create_all(engine)
    yield inspect(engine).get_table_names()
