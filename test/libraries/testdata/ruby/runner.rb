# Runs the programs in services.rb. The Go package's comment describes the protocol.
#
# Each run has its own process, because Active Record's connection is global.
require "active_record"
require "active_record/connection_adapters/mysql2_adapter"
require "json"

PROGRAMS = {}

# One run of a program.
class Run
  attr_reader :tenant, :seen

  def initialize(tenant)
    @tenant = tenant
    @seen = []
  end

  # Returns the ID of a row in seed.sql.
  def key(number) = tenant * 1000 + number

  # Adds values to the result.
  def see(*values) = seen << values

  # Marks a record's ID in the result.
  def id(record) = "id(#{record.class.table_name}, #{record.id})"
end

# Adds a program, whose block is evaluated in its Run.
def program(kind, name, &block)
  PROGRAMS["#{kind}/rails/mysql2/#{name}"] = block
end

def outcome(name, port, tenant)
  kind = name.split("/").first
  ActiveRecord::Base.establish_connection(
    adapter: "mysql2", encoding: "utf8mb4", host: "127.0.0.1", port:, username: ENV.fetch("DB_USER"), password: ENV.fetch("DB_PASSWORD"),
    database: kind == "service" ? "ruby" : "#{kind}_#{tenant}"
  )
  run = Run.new(tenant)
  run.instance_eval(&PROGRAMS.fetch(name))
  "done #{JSON.generate(run.seen)}"
rescue StandardError => e
  "failed #{e.class} #{e.message.inspect}"
ensure
  ActiveRecord::Base.connection_handler.clear_all_connections!
end

require_relative "services"
ActiveRecord.eager_load! # once for all runs
ActiveRecord::Migration.verbose = false
$stdout.sync = true
puts PROGRAMS.keys.join(" ")
$stdin.each_line do |line|
  name, port, tenant = line.split
  Process.detach(fork { $stdout.write("#{tenant} #{outcome(name, Integer(port), Integer(tenant))}\n") })
end
