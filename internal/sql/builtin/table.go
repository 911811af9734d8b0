package builtin

// group is a list of functions with the same traits.
type group struct {
	traits Traits
	// since is the first version that is known to have the functions, or zero if MySQL 8.4 has
	// them. In an older server, each name refers to a stored function.
	since int
	names string
}

// table omits the functions that only the server's own views can call, such as CAN_ACCESS_TABLE().
// TestTableAgreesWithServer compares it with real servers, and names what a new release adds.
var table = []group{
	// Conversions and comparisons.
	{traits: Cheap, names: `cast coalesce convert greatest if ifnull interval isnull least nullif`},
	{names: `charset coercibility collation name_const`},

	// Numbers.
	{traits: Cheap, names: `
		abs acos asin atan atan2 bit_count ceil ceiling conv cos cot crc32 degrees exp floor ln log log10 log2 mod
		pi pow power radians round sign sin sqrt tan truncate`},

	// Strings.
	{traits: Cheap, names: `
		ascii bit_length char char_length character_length concat concat_ws elt field find_in_set format instr lcase
		left length locate lower ltrim mid octet_length ord position regexp_like reverse right rtrim sha2 strcmp
		substr substring substring_index trim ucase unhex upper`},
	{traits: Cheap | Component, names: `md5 sha sha1`},
	{names: `
		bin compress export_set from_base64 hex insert lpad make_set oct quote regexp_instr regexp_replace
		regexp_substr repeat replace rpad soundex space to_base64 uncompress uncompressed_length weight_string`},
	{traits: ReadsSettings, names: `aes_decrypt aes_encrypt`},
	{traits: ReadsVariables, names: `extractvalue updatexml`},

	// Other formats.
	{traits: Cheap, names: `
		bin_to_uuid format_bytes format_pico_time inet6_aton inet6_ntoa inet_aton inet_ntoa is_ipv4 is_ipv4_compat
		is_ipv4_mapped is_ipv6 is_uuid uuid_to_bin`},
	{names: `gtid_subset gtid_subtract`},

	// Dates and times. The names with sql_tsi_ are synonyms of the units.
	{traits: Cheap | ReadsSettings, names: `
		adddate addtime convert_tz date date_add date_format date_sub datediff day dayname dayofmonth dayofweek
		dayofyear extract from_days from_unixtime get_format hour last_day makedate maketime microsecond minute
		month monthname period_add period_diff quarter sec_to_time second sql_tsi_day sql_tsi_hour sql_tsi_minute
		sql_tsi_month sql_tsi_quarter sql_tsi_second sql_tsi_week sql_tsi_year str_to_date subdate subtime time
		time_format time_to_sec timediff timestamp timestampadd timestampdiff to_days to_seconds week weekday
		weekofyear year yearweek`},
	{traits: Cheap | ReadsSettings | ReadsClock, names: `curdate curtime now unix_timestamp`},
	{traits: Cheap | ReadsSettings | ReadsClock | Bare, names: `
		current_date current_time current_timestamp localtime localtimestamp utc_date utc_time utc_timestamp`},
	{traits: Cheap | ReadsSettings | ReadsLiveClock, names: `sysdate`},

	// JSON.
	{traits: Cheap, names: `
		json_array json_contains json_contains_path json_extract json_length json_object json_overlaps json_type
		json_unquote json_value`},
	{names: `
		json_array_append json_array_insert json_depth json_insert json_keys json_merge json_merge_patch
		json_merge_preserve json_pretty json_quote json_remove json_replace json_schema_valid
		json_schema_validation_report json_search json_set json_table json_valid`},
	{traits: ReadsStatistics, names: `json_storage_free json_storage_size`},
	{since: 90400, names: `etag json_duality_object`},

	// Vectors.
	{since: 90000, names: `from_vector string_to_vector to_vector vector_dim vector_to_string`},

	// Geometry.
	{names: `
		geomcollection geometrycollection linestring mbrcontains mbrcoveredby mbrcovers mbrdisjoint mbrequals
		mbrintersects mbroverlaps mbrtouches mbrwithin multilinestring multipoint multipolygon point polygon st_area
		st_asbinary st_asgeojson st_astext st_aswkb st_aswkt st_buffer st_buffer_strategy st_centroid st_contains
		st_convexhull st_crosses st_difference st_dimension st_disjoint st_distance st_distance_sphere st_endpoint
		st_envelope st_equals st_exteriorring st_frechetdistance st_geohash st_geomcollfromtext st_geomcollfromtxt
		st_geomcollfromwkb st_geometrycollectionfromtext st_geometrycollectionfromwkb st_geometryfromtext
		st_geometryfromwkb st_geometryn st_geometrytype st_geomfromgeojson st_geomfromtext st_geomfromwkb
		st_hausdorffdistance st_interiorringn st_intersection st_intersects st_isclosed st_isempty st_issimple
		st_isvalid st_latfromgeohash st_latitude st_length st_linefromtext st_linefromwkb st_lineinterpolatepoint
		st_lineinterpolatepoints st_linestringfromtext st_linestringfromwkb st_longfromgeohash st_longitude
		st_makeenvelope st_mlinefromtext st_mlinefromwkb st_mpointfromtext st_mpointfromwkb st_mpolyfromtext
		st_mpolyfromwkb st_multilinestringfromtext st_multilinestringfromwkb st_multipointfromtext
		st_multipointfromwkb st_multipolygonfromtext st_multipolygonfromwkb st_numgeometries st_numinteriorring
		st_numinteriorrings st_numpoints st_overlaps st_pointatdistance st_pointfromgeohash st_pointfromtext
		st_pointfromwkb st_pointn st_polyfromtext st_polyfromwkb st_polygonfromtext st_polygonfromwkb st_simplify
		st_srid st_startpoint st_swapxy st_symdifference st_touches st_transform st_union st_validate st_within st_x
		st_y`},

	// Groups and windows.
	{traits: Cheap | Aggregate, names: `
		avg bit_and bit_or bit_xor count max min std stddev stddev_pop stddev_samp sum var_pop var_samp variance`},
	{traits: Cheap | Aggregate | Ordered, names: `group_concat json_arrayagg json_objectagg`},
	{traits: Aggregate | Ordered, names: `st_collect`},
	{traits: Cheap | Ordered, names: `any_value`},
	{traits: Cheap, names: `grouping`},
	{traits: Cheap | Window, names: `cume_dist dense_rank percent_rank rank`},
	{traits: Cheap | Window | Ordered, names: `first_value lag last_value lead nth_value ntile row_number`},

	// Random values.
	{traits: Cheap | Random, names: `rand`},
	{traits: Random, names: `random_bytes uuid uuid_short`},

	// The session.
	{traits: ReadsSchema, names: `database schema`},
	{traits: ReadsSession, names: `found_rows row_count session_user system_user user`},
	{traits: ReadsSession | Bare, names: `current_user`},
	{traits: ReadsSession | Unguarded, names: `current_role roles_graphml`},
	{traits: ReadsSession, since: 90700, names: `current_role_in current_user_in`},
	{traits: ReadsSession | ChangesSession, names: `last_insert_id`},

	// The server.
	{traits: ReadsRelease, names: `icu_version statement_digest statement_digest_text version`},
	{traits: ReadsRelease, since: 90704, names: `version_with_update`},
	{traits: ReadsServer, names: `is_free_lock is_used_lock`},
	{traits: ReadsServer | Unguarded, names: `
		connection_id ps_current_thread_id ps_thread_id validate_password_strength`},
	{traits: ReadsStatistics, names: `match`},
	{traits: ReadsFiles, names: `load_file`},

	// Locks and waits.
	{traits: Locks | Waits, names: `get_lock`},
	{traits: Locks, names: `release_all_locks release_lock`},
	{traits: Waits | ReadsServer, names: `master_pos_wait source_pos_wait wait_for_executed_gtid_set`},
	{traits: Delays, names: `benchmark sleep`},

	// Words of queries and DML statements, and names of types.
	{traits: Keyword, names: `
		against all and any as between both by case columns default distinct distinctrow div else escape except
		exists for from having high_priority in index intersect join key lateral leading like not of on or over
		partition regexp rlike rollup row select set some sql_big_result sql_buffer_result sql_calc_found_rows
		sql_no_cache sql_small_result straight_join then trailing union update using value values when where with
		xor`},
	{traits: Keyword, names: `
		bigint binary bit character datetime dec decimal double float int integer mediumint nchar numeric smallint
		tinyint varbinary varchar`},
}
