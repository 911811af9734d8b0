"""Alembic with the revisions in alembic_project/."""

import alembic.command
import alembic.config
import alembic.migration

from service import program
from sqlalchemy_setup import open_engine

migration = program("migration/alembic/pymysql", open_engine)


@migration
def upgrade(_, engine):
    config = alembic.config.Config(attributes={"engine": engine})
    config.set_main_option("script_location", "alembic_project")
    alembic.command.upgrade(config, "head")
    with engine.connect() as connection:
        yield alembic.migration.MigrationContext.configure(connection).get_current_revision()
