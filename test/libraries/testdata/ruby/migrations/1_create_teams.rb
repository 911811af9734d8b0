class CreateTeams < ActiveRecord::Migration[6.1]
  def change
    create_table :teams do |t|
      t.string :name, null: false, index: { unique: true }
    end
    create_table :players do |t|
      t.references :team, foreign_key: true
    end
  end
end
