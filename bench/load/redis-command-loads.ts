import { createHash } from 'node:crypto'

/** The command that adds one element to each of the keys that a load can name. */
const FILLS: Readonly<Record<string, string>> = {
  string: 'APPEND string 0123456789',
  hash: 'HSET hash @ value-#',
  list: 'RPUSH list @',
  set: 'SADD set @',
  zset: 'ZADD zset # @',
  scored: 'ZADD scored #.25 @',
  lex: 'ZADD lex 0 @',
  // A sketch is sparse at the usual size, and dense at ten times that.
  sketch: 'PFADD sketch @ a@ b@ c@ d@ e@ f@ g@ h@ i@',
}
const SMALL_KEYS = 'SADD few item-00001 item-00002 other; ZADD zfew 1 item-00001 2 other; PFADD pfew a b c'

/**
 * At least one load for each command. The first command of a load is its subject, and the others restore the data.
 * `@` is a random element or key that exists, `#` is its index, and `$` is a name that has not been used.
 */
export const LOADS: readonly string[] = `
GET @
GET string
MGET @ @ @ @ @
GETDEL @; SET @ 1
GETEX @ EX 3600
GETSET @ 1
SET @ value
SET @ value EX 3600
SETNX @ value
SETEX @ 3600 value
PSETEX @ 3600000 value
MSET a 1 b 2 c 3 d 4 @ 5
MSETNX a 1 @ 2
APPEND string x
STRLEN string
GETRANGE string 10 19
SETRANGE string # x
INCR @
DECR @
INCRBY @ 5
DECRBY @ 5
INCRBYFLOAT @ 0.1
DEL @; SET @ 1
UNLINK @; SET @ 1
EXISTS @
TOUCH @
TYPE @
RENAME hash other; RENAME other hash
RENAMENX @ other; RENAMENX other @
MOVE @ 1; SET @ 1
SCAN 0 COUNT 10
KEYS item-0000*
KEYS *
DBSIZE
FLUSHDB; SET a 1
FLUSHALL; SET a 1
EXPIRE @ 3600
PEXPIRE @ 3600000
EXPIREAT @ 4000000000
PEXPIREAT @ 4000000000000
PERSIST @; EXPIRE @ 3600
TTL @
PTTL @
EXPIRETIME @
PEXPIRETIME @
HSET hash @ value
HMSET hash a 1 b 2 @ 3
HSETNX hash @ value
HDEL hash @; HSET hash @ value
HGET hash @
HMGET hash a b @
HEXISTS hash @
HSTRLEN hash @
HLEN hash
HGETALL hash
HKEYS hash
HVALS hash
HINCRBY hash count 1
HINCRBYFLOAT hash sum 0.1
HRANDFIELD hash
HSCAN hash 0 COUNT 10
LPUSH list x; RPOP list
RPUSH list x; LPOP list
LPUSHX list x; LPOP list
RPUSHX list x; RPOP list
LPOP list 2; RPUSH list x y
RPOP list 2; LPUSH list x y
LMPOP 1 list LEFT; RPUSH list x
BLPOP list 1; RPUSH list x
BRPOP list 1; LPUSH list x
BLMPOP 1 1 list LEFT; RPUSH list x
LLEN list
LINDEX list #
LRANGE list 0 9
LRANGE list 0 -1
LPOS list item-00000
LPOS list @
LSET list # x
LINSERT list BEFORE item-00000 x; LPOP list
LREM list 1 x; LPUSH list x
LREM list 0 @; RPUSH list @
LTRIM list 1 -1; RPUSH list x
LMOVE list list LEFT RIGHT
BLMOVE list list LEFT RIGHT 1
RPOPLPUSH list list
BRPOPLPUSH list list 1
SADD set @
SREM set @; SADD set @
SMOVE set few @; SMOVE few set @
SPOP set; SADD set $
SCARD set
SISMEMBER set @
SMISMEMBER set a b @
SMEMBERS set
SRANDMEMBER set
SSCAN set 0 COUNT 10
SINTER set few
SUNION set few
SDIFF set few
SINTERSTORE other set few
SUNIONSTORE other set few
SDIFFSTORE other set few
SINTERCARD 2 set set LIMIT 10
ZADD zset # $; ZREM zset $
ZINCRBY zset 1.5 @
ZCARD zset
ZSCORE scored @
ZMSCORE zset a b @
ZRANK zset @
ZREVRANK zset @
ZCOUNT zset 10 #
ZLEXCOUNT lex - [@
ZRANGE zset 0 -1
ZRANGE scored 0 -1 WITHSCORES
ZREVRANGE zset 0 9
ZRANGEBYSCORE zset # +inf LIMIT 0 10
ZREVRANGEBYSCORE zset # -inf LIMIT 0 10
ZRANGEBYLEX lex [@ + LIMIT 0 10
ZREVRANGEBYLEX lex [@ - LIMIT 0 10
ZRANGESTORE other zset 0 9
ZRANDMEMBER zset
ZREM zset @; ZADD zset # @
ZREMRANGEBYRANK zset 0 0; ZADD zset # $
ZREMRANGEBYSCORE zset # #; ZADD zset # @
ZREMRANGEBYLEX lex [@ [@; ZADD lex 0 @
ZPOPMIN zset; ZADD zset # $
ZPOPMAX zset; ZADD zset # $
ZMPOP 1 zset MIN; ZADD zset # $
BZPOPMIN zset 1; ZADD zset # $
BZPOPMAX zset 1; ZADD zset # $
BZMPOP 1 1 zset MIN; ZADD zset # $
ZUNION 2 zset zfew
ZINTER 2 zset zfew
ZDIFF 2 zset zfew
ZUNIONSTORE other 2 zset zfew
ZINTERSTORE other 2 zset zfew
ZDIFFSTORE other 2 zset zfew
ZINTERCARD 2 zset zfew
ZSCAN zset 0 COUNT 10
PFADD sketch @
PFADD sketch $
PFCOUNT sketch
PFCOUNT sketch pfew
PFMERGE other sketch pfew
PUBLISH channel message
PUBSUB NUMSUB channel
SUBSCRIBE channel; UNSUBSCRIBE channel
PSUBSCRIBE channel*; PUNSUBSCRIBE channel*
MULTI; INCR @; EXPIRE @ 3600; EXEC
MULTI; DISCARD
WATCH @; UNWATCH
EVAL return(redis.call('INCR',KEYS[1])) 1 @
EVAL_RO return(redis.call('GET',KEYS[1])) 1 @
EVALSHA SHA 1 @
EVALSHA_RO SHA 1 @
SCRIPT EXISTS SHA
TIME
PING
ECHO message
SELECT 0
`
  .trim()
  .split('\n')

/** The commands that a client sends about once per connection, and that therefore need no load. */
const CONNECTION_COMMANDS = ['AUTH', 'CLIENT', 'COMMAND', 'CONFIG', 'HELLO', 'INFO', 'QUIT', 'RESET']
const SCRIPT = "return(redis.call('GET',KEYS[1]))"
const SHA = createHash('sha1').update(SCRIPT).digest('hex')

/** Returns the names that no load has. All names are in upper case. */
export function withoutLoad(names: readonly string[]): string[] {
  const covered = LOADS.flatMap((load) => commandsOf(load, 0).map(([name]) => name))
  return names.filter((name) => !covered.includes(name) && !CONNECTION_COMMANDS.includes(name))
}

/** Returns the commands of one repetition of a load. */
export function commandsOf(load: string, index: number, serial = 0): string[][] {
  return load
    .replaceAll('@', `item-${String(index).padStart(5, '0')}`)
    .replaceAll('#', String(index))
    .replaceAll('$', `new-${serial}`)
    .replaceAll(' SHA', ` ${SHA}`)
    .split('; ')
    .map((command) => command.split(' '))
}

/** Returns the commands that create `size` keys, and `size` elements in each key that the load names. */
export function setUpOf(load: string, size: number): string[][] {
  const fills = ['SET @ 1', ...load.split(/;? /).flatMap((word) => FILLS[word] ?? [])]
  const template = [...new Set(fills)].join('; ')
  return [
    ...commandsOf(`FLUSHALL; SCRIPT LOAD ${SCRIPT}; ${SMALL_KEYS}`, 0),
    ...Array.from({ length: size }, (_, index) => commandsOf(template, index)).flat(),
  ]
}
