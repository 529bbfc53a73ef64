# All that can be wrong, long or look like markup.
title: "<img src=x onerror=alert(1)> a title that is long enough to need more than one line on a telephone, and then some"
tiles:
- {title: "<script>alert(2)</script>", chart: number, unit: "<b>€</b>", sql: "SELECT '<i>no markup</i>' AS a FROM silver.\"shop.public.orders\" LIMIT 1"}
- {title: Not there yet, chart: line, sql: SELECT day FROM gold.later}
- {title: Empty, chart: bar, sql: "SELECT status, count(*) FROM silver.\"shop.public.orders\" WHERE id < 0 GROUP BY status"}
- {title: Empty table, chart: table, sql: "SELECT id FROM silver.\"shop.public.orders\" WHERE id < 0"}
- {title: Long names, chart: bar, y: n, sql: "SELECT concat(status, ' <u>and a long name behind it</u> ', 'ABCDEFGHIJKLMNOPQRSTUVWXYZABCDEFGHIJKLMNOPQRSTUVWXYZ') AS name, count(*) AS n FROM silver.\"shop.public.orders\" GROUP BY status"}
- {title: Many lines, chart: line, x: second, y: n, by: status, sql: "SELECT date_trunc('second', placed_at) AS second, status, count(*) AS n FROM silver.\"shop.public.orders\" WHERE id > 300 GROUP BY 1, 2"}
- {title: A wide table, chart: table, sql: "SELECT *, concat(status, '<br>') AS marked FROM silver.\"shop.public.orders\" ORDER BY id DESC LIMIT 30"}
