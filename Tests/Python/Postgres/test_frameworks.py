"""The manual's recipes for test runners. `tools/setup.sh frameworks` installs what they need."""

import os
import shutil
import subprocess

import pytest

from harness.nodes import HOST, TIMEOUT
from harness.postgres import Space
from harness.testing import PASSWORD, ROOT

pytestmark = pytest.mark.long
PYTHON = "/usr/bin/python3"


def recipe(language):
    section = (ROOT / "docs/postgres.md").read_text().split("### Test runners")[1]
    return section.split(f"```{language}\n")[1].split("```")[0]


def run_twice(cluster, folder, files, command):
    """The second run finds what the first has left."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    login = {"PGHOST": HOST, "PGPORT": str(cluster.port(1, "postgres")), "PGUSER": "app", "PGPASSWORD": PASSWORD}
    words = ["sh", "-ec", f"exec 2>&1\n{command}\n{command}"]
    done = subprocess.run(
        words, cwd=folder, env=os.environ | login, capture_output=True, text=True, timeout=TIMEOUT, check=False
    )
    assert done.returncode == 0, done.stdout
    return done.stdout


def test_django(cluster, tmp_path):
    if subprocess.run([PYTHON, "-c", "import django, psycopg2"], check=False).returncode:
        pytest.skip("needs Django")
    space = Space(cluster, "test_shop", "--copies=1")
    files = {
        "settings.py": """SECRET_KEY = "test"
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "shop"}}""",
        "settings_test.py": recipe("python"),
        "tests.py": """from django.contrib.auth.models import User
from django.test import TransactionTestCase
class Users(TransactionTestCase):
    def test_create(self):
        User.objects.create(username="ada")
        self.assertEqual(User.objects.count(), 1)""",
    }
    output = run_twice(cluster, tmp_path, files, f"{PYTHON} -m django test --keepdb --settings settings_test")
    assert output.count("Ran 1 test") == 2
    assert space.run("select count(*) from auth_user") == [0]


def test_rails(cluster, tmp_path):
    if not shutil.which("rails"):
        pytest.skip("needs Rails")
    Space(cluster, "shop_test", "--copies=1")
    files = {
        "config.ru": "",
        "bin/rails": 'require "rails"; APP_PATH = File.expand_path("config/application"); require "rails/commands"',
        "Rakefile": 'require_relative "config/application"; Rails.application.load_tasks',
        "config/application.rb": """require "rails"; require "active_record/railtie"; require "rails/test_unit/railtie"
            module Shop; class Application < Rails::Application
              config.eager_load = false; config.active_record.maintain_test_schema = false
            end; end""",
        "config/environment.rb": 'require_relative "application"; Rails.application.initialize!',
        "config/database.yml": "test: {adapter: postgresql, database: shop_test}",
        "db/schema.rb": """ActiveRecord::Schema.define(version: 1) do
              enable_extension "plpgsql"
              create_table(:users, force: :cascade)
              create_table(:orders, force: :cascade) { |t| t.bigint :user_id }
              add_foreign_key :orders, :users
            end""",
        "test/fixtures/users.yml": "ada: {id: 1}",
        "test/fixtures/orders.yml": "first: {id: 1, user_id: 1}",
        "test/test_helper.rb": 'require_relative "../config/environment"; require "rails/test_help"\n' + recipe("ruby"),
        "test/order_test.rb": """require "test_helper"
            class Order < ActiveRecord::Base; end
            class OrderTest < ActiveSupport::TestCase
              fixtures :orders, :users
              test "keys" do
                assert_equal 1, Order.count
                assert_raises(ActiveRecord::InvalidForeignKey) { Order.create!(user_id: 2) }
              end
            end""",
    }
    command = "RAILS_ENV=test rails db:schema:load; PARALLEL_WORKERS=1 rails test; PARALLEL_WORKERS=1 rails test"
    assert run_twice(cluster, tmp_path, files, command).count("2 assertions, 0 failures") == 4
