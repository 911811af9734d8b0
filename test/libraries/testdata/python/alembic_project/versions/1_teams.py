"""Creates a table with its first rows."""

import sqlalchemy as sa
from alembic import op

revision = "1"
down_revision = None


def upgrade():
    teams = op.create_table(
        "teams",
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("name", sa.String(40), nullable=False, unique=True),
    )
    op.bulk_insert(teams, [{"name": "red"}, {"name": "blue"}])
