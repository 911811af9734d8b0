class AddSlugs < ActiveRecord::Migration[6.1]
  class Team < ActiveRecord::Base
  end

  def up
    add_column :teams, :slug, :string
    add_index :teams, :slug
    Team.create!(name: "Red", slug: "red")
  end
end
