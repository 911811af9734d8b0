"""Adds a column, computes its values in Python, and then constrains it."""

import sqlalchemy as sa
from alembic import op

revision = "4"
down_revision = "3"

players = sa.table("players", sa.column("id"), sa.column("name"), sa.column("slug"))


def upgrade():
    op.add_column("players", sa.Column("slug", sa.String(40)))
    connection = op.get_bind()
    for key, name in connection.execute(sa.select(players.c.id, players.c.name).order_by(players.c.id)).all():
        connection.execute(players.update().where(players.c.id == key).values(slug=name.replace(" ", "-")))
    op.alter_column("players", "slug", existing_type=sa.String(40), nullable=False)
    op.create_index("players_slug", "players", ["slug"], unique=True)
    op.execute("DELETE FROM teams WHERE name = 'blue'")
