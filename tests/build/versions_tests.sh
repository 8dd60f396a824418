# shellcheck shell=bash disable=SC2154
# Releases of PostgreSQL whose headers differ.  Sourced by run.sh.

# What funcapi.h of 15.1 and later has under a new name, 15.0 has under the old one alone.
test_the_shim_compiles_with_the_headers_of_postgres_15_0()
{
    local file include
    include=$("$PG_CONFIG" --includedir-server)
    if ! grep -q 'define PG_VERSION_NUM 15' "$include/pg_config.h"; then
        echo "$PG_CONFIG is not PostgreSQL 15's"
        exit 77
    fi
    cp -r "$include" include
    sed -i 's/define PG_VERSION_NUM .*/define PG_VERSION_NUM 150000/' include/pg_config.h
    sed -i '/define SRF_SINGLE_/d; /void SetSingleFuncCall/d
        s/MAT_SRF_USE_EXPECTED_DESC/SRF_SINGLE_USE_EXPECTED/; s/MAT_SRF_BLESS/SRF_SINGLE_BLESS/
        s/void InitMaterializedSRF/void SetSingleFuncCall/' include/funcapi.h
    for file in $(grep -l InitMaterializedSRF "$PGRAFT_ROOT"/shim/*/*.c); do
        succeed gcc -std=gnu11 -Wall -Werror -c -o one.o -isystem include -I"$PGRAFT_ROOT/shim" "$file"
        output=$(nm -u one.o)
        [[ $output == *SetSingleFuncCall* && $output != *InitMaterializedSRF* ]] || fail "$file needs a newer server"
    done
}

# Such a cast would use the wrong fields from PostgreSQL 19 on.
test_a_cast_of_a_setting_to_its_type_does_not_compile()
{
    local -a compile=(gcc -fsyntax-only -isystem "$("$PG_CONFIG" --includedir-server)" -include "$PGRAFT_ROOT/shim/compat.h" one.c)
    echo 'int *of(struct config_generic *s) { return pgraft_as_int(s)->variable; }' >one.c
    succeed "${compile[@]}"
    echo 'int *of(struct config_generic *s) { return ((struct config_int *) s)->variable; }' >one.c
    refuse poisoned "${compile[@]}"
}
