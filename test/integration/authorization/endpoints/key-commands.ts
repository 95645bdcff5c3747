/**
 * A call of each single-key Redis command, by the operations that it needs on its key `$`. A write that returns
 * stored data needs both. `redis-keys.test.ts` sends them; the full matrix would take too long.
 */
export const KEY_COMMANDS = {
  read: calls(`GET $, MGET $, STRLEN $, EXISTS $, TYPE $, TTL $, PTTL $, EXPIRETIME $, PEXPIRETIME $, PFCOUNT $,
    HGET $ f, HMGET $ f, HEXISTS $ f, HSTRLEN $ f, HLEN $, HGETALL $, HKEYS $, HVALS $, HSCAN $ 0,
    LLEN $, LINDEX $ 0, LRANGE $ 0 1, ZCARD $, ZSCORE $ m, ZMSCORE $ m, ZRANK $ m, ZREVRANK $ m, ZSCAN $ 0,
    ZCOUNT $ 0 1, ZLEXCOUNT $ - +, ZRANGE $ 0 1, ZREVRANGE $ 0 1, ZRANGEBYSCORE $ 0 1, ZREVRANGEBYSCORE $ 1 0,
    ZRANGEBYLEX $ - +, ZREVRANGEBYLEX $ + -, GETRANGE $ 0 1, LPOS $ x, TOUCH $,
    SCARD $, SISMEMBER $ m, SMISMEMBER $ m, SMEMBERS $, SRANDMEMBER $, SSCAN $ 0, SINTER $, SUNION $, SDIFF $,
    SINTERCARD 1 $`),
  write:
    calls(`SET $ 1, SETNX $ 1, SETEX $ 9 1, PSETEX $ 9 1, MSET $ 1, MSETNX $ 1, APPEND $ 1, DEL $, UNLINK $,
    EXPIRE $ 9, PEXPIRE $ 9, EXPIREAT $ 9, PEXPIREAT $ 9, PERSIST $, PFADD $ e,
    HSET $ f 1, HMSET $ f 1, HSETNX $ f 1, HDEL $ f, LPUSH $ e, RPUSH $ e, LPUSHX $ e, RPUSHX $ e, LSET $ 0 e,
    LINSERT $ AFTER e e, LREM $ 0 e, LTRIM $ 0 1, ZADD $ 1 m, ZREM $ m, ZREMRANGEBYRANK $ 0 1,
    ZREMRANGEBYSCORE $ 0 1, ZREMRANGEBYLEX $ - +, SADD $ m, SREM $ m, SETRANGE $ 0 x`),
  'read write': calls(`SET $ 1 GET, GETSET $ 1, GETDEL $, GETEX $, INCR $, DECR $, INCRBY $ 1, DECRBY $ 1,
    INCRBYFLOAT $ 1, HINCRBY $ f 1, HINCRBYFLOAT $ f 1, LPOP $, RPOP $, ZINCRBY $ 1 m, ZADD $ INCR 0 m,
    ZPOPMIN $, ZPOPMAX $, MOVE $ 1, SPOP $`),
}

function calls(list: string): string[] {
  return list.split(/,\s+/)
}
