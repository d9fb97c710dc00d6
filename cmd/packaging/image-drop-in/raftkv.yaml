# The official Redis image serves other containers without a password. A flag or a redis.conf
# overrides this.
protected-mode: "no"
