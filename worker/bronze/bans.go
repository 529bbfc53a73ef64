package bronze
