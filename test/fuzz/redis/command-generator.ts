import type { Random } from '../random.ts'

/** A command's name and arguments, with one character per byte. */
export type Args = readonly string[]

const KEYS_BY_TYPE = {
  string: ['s', 'S', '', 's\0\xff\r\n'],
  counter: ['n', '__proto__'],
  decimal: ['f'],
  hash: ['h', 'h:\xc3\xa9'],
  list: ['l', 'l*[1]'],
  set: ['t', 't:\xff', 'T'],
  zset: ['z', `z:${'x'.repeat(130)}`],
}
const PLAIN_KEYS = Object.values(KEYS_BY_TYPE).flat()
/** Only the PF commands and DEL use these keys, because the bytes of a HyperLogLog differ from Redis's. */
export const SKETCH_KEYS = ['p', 'p2', 'p3']
/** The databases that sessions use. Most commands run in the first. */
export const DATABASES = ['0', '1', '15']
export const KEYS = [...PLAIN_KEYS, ...SKETCH_KEYS]

const words = (text: string): string[] => text.trim().split(/\s+/)
const EDGE_INTEGERS = words(`2147483648 -2147483649 9007199254740991 9007199254740993 -9007199254740993
  9223372036854775807 9223372036854775806 -9223372036854775808 -9223372036854775807`)
const EDGE_FLOATS = words(
  'inf -inf +inf Infinity 1e17 1e21 1.5e300 1e-7 5e-324 1e400 .5 5. +2 1E2 0x10 -0 3.0',
)
/** Has no small positive integer, which as a TTL would make replies depend on timing. */
const BAD_ARGUMENTS = [
  '',
  ' 1',
  '1 ',
  'a\r\nb',
  ...words('x 0 -1 01 +1 -0 1.5 1e3 nan ( - \xff 9223372036854775808'),
]
const NAMES = ['', ...words('a b c d e aa B 1 10 2 constructor \xff\0 \x80')]
const PATTERNS = words(
  '* * ? a* *a ?? [a-c] [^a] [c-a]* *:* l\\*\\[1] [ [a \\ s*\n *\xff* [\\]a] **? h* z:x* l',
)
/** In the year 2200, which is later than every relative TTL. */
const FUTURE_SECONDS = 7_260_000_000

const integer = (random: Random): string =>
  random.chance(0.1) ? random.pick(EDGE_INTEGERS) : `${random.below(40) - 15}`
const float = (random: Random): string =>
  random.chance(0.1) ? random.pick(EDGE_FLOATS) : `${(random.below(30) - 10) / random.pick([1, 1, 4, 10, 3])}`
/** TTLs are long and far apart, so that neither an expiry nor GT and LT depend on timing. */
const seconds = (random: Random): number =>
  random.chance(0.05) ? -random.below(2) : 10_000 + random.below(4e9)
const unixSeconds = (random: Random): number =>
  random.chance(0.1) ? 1 : FUTURE_SECONDS + 1_000 * random.below(3)

const PLACEHOLDERS: Readonly<Record<string, (random: Random) => string | number>> = {
  ...Object.fromEntries(
    Object.entries(KEYS_BY_TYPE).map(([type, keys]) => [
      type,
      (random: Random) => random.pick(random.chance(0.93) ? keys : PLAIN_KEYS),
    ]),
  ),
  key: (random) => random.pick(PLAIN_KEYS),
  sketch: (random) => random.pick(SKETCH_KEYS),
  database: (random) => (random.chance(0.6) ? '0' : random.pick([...DATABASES, '16', '2147483648'])),
  element: (random) => random.below(12),
  name: (random) => random.pick(NAMES),
  value: (random) =>
    random.chance(0.5)
      ? random.pick([integer, float])(random)
      : random.bytes(random.length(200)).toString('latin1'),
  integer,
  float,
  index: (random) => (random.chance(0.03) ? random.pick(EDGE_INTEGERS) : random.below(12) - 5),
  // Redis 7.0 overflows when it negates a rank of -2^63.
  rank: (random) => random.below(7) - 2,
  bound: (random) =>
    random.chance(0.3) ? random.pick(['-inf', '+inf']) : random.pick(['', '(']) + float(random),
  lexBound: (random) =>
    random.chance(0.3) ? random.pick(['-', '+']) : random.pick(['(', '[']) + random.pick(NAMES),
  seconds,
  ms: (random) => seconds(random) * 1_000,
  unixSeconds,
  unixMs: (random) => unixSeconds(random) * 1_000 + random.pick([0, 499, 500]),
  pattern: (random) => random.pick(PATTERNS),
  channel: (random) => random.pick(['a', 'aa', 'b:\xff\0', '']),
}

const EXPIRY = 'EX,seconds|PX,ms|EXAT,unixSeconds|PXAT,unixMs'

/** Templates whose replies must equal those of Redis byte for byte. Repeated entries are chosen more often. */
export const EXACT_TEMPLATES = [
  `SET string value NX|XX? GET? ${EXPIRY}|KEEPTTL?`,
  'SET counter integer PX,ms? NX?',
  `GETEX string ${EXPIRY}|PERSIST?`,
  'GET|GETDEL|STRLEN string|counter|decimal',
  'SETNX|GETSET|APPEND string value',
  'SETEX,string,seconds|PSETEX,string,ms value',
  'MSET|MSETNX string,value+',
  'MGET|EXISTS|TOUCH key+',
  'GETRANGE string|counter index index',
  'SETRANGE string rank value',
  'INCR|DECR counter',
  'INCRBY|DECRBY counter integer',
  'INCRBYFLOAT decimal float',
  'EXPIRE,key,seconds|PEXPIRE,key,ms NX|XX|GT|LT? XX?',
  'EXPIREAT,key,unixSeconds|PEXPIREAT,key,unixMs NX|XX|GT|LT?',
  'PERSIST|TYPE key',
  'DEL|UNLINK key key|sketch?',
  'RENAME|RENAMENX string,string|hash,hash|list,list|set,set|zset,zset',
  'MOVE key database',
  'HSET|HMSET hash name,value+',
  'HSETNX hash name value',
  'HGET|HEXISTS|HSTRLEN hash name',
  'HMGET|HDEL hash name+',
  'HGETALL|HKEYS|HVALS|HLEN hash',
  'HINCRBY hash name integer',
  'HINCRBYFLOAT hash name float',
  'HSCAN hash 0 MATCH,pattern? COUNT,index?',
  'LPUSH|RPUSH list name+ value?',
  'LPUSH|RPUSH|LPUSHX|RPUSHX list name+',
  'LPOP|RPOP list index?',
  'LLEN,list|LINDEX,list,index',
  'LRANGE|LRANGE|LTRIM list index index',
  'LPOS list name RANK,rank? COUNT,rank? MAXLEN,rank?',
  'LSET|LREM list index name',
  'LINSERT list BEFORE|AFTER name name',
  'LMOVE list list LEFT|RIGHT LEFT|RIGHT',
  'RPOPLPUSH list list',
  'SADD set name+',
  'SADD|SADD|SREM|SMISMEMBER set name|integer+',
  'SCARD,set|SISMEMBER,set,name',
  'SMOVE set set name',
  'SINTERSTORE|SUNIONSTORE|SDIFFSTORE set set+',
  'SINTERCARD 1,set|2,set,set|3,set,set,set|index,set LIMIT,index?',
  // A set of integers has a defined order, and a set of one member leaves no random choice.
  'SADD|SADD|SREM INTEGERS integer+',
  'SMEMBERS,INTEGERS|SSCAN,INTEGERS,0|SUNION,INTEGERS,INTEGERS',
  'SADD SINGLE m',
  'SPOP|SRANDMEMBER SINGLE rank?',
  'ZADD zset float,name+',
  'ZADD zset NX|XX? GT|LT? CH? float,name+',
  'ZADD zset NX|XX|GT|LT? INCR float name',
  'ZINCRBY zset float name',
  'ZSCORE|ZRANK|ZREVRANK zset name',
  'ZREM|ZMSCORE zset name+',
  'ZCARD,zset|ZCOUNT,zset,bound,bound',
  'ZRANGE|ZREVRANGE zset index index REV? WITHSCORES?',
  'ZRANGE zset bound bound BYSCORE REV? LIMIT,index,index? WITHSCORES?',
  'ZRANGEBYSCORE|ZREVRANGEBYSCORE zset bound bound WITHSCORES? LIMIT,index,index?',
  'ZREMRANGEBYRANK,zset,index,index|ZREMRANGEBYSCORE,zset,bound,bound',
  'ZPOPMIN|ZPOPMAX zset index?',
  // Lexicographic ranges are defined only if all scores are equal, so they have their own key.
  'ZADD LEX 0,name+',
  'ZLEXCOUNT|ZLEXCOUNT|ZREMRANGEBYLEX LEX lexBound lexBound',
  'ZRANGEBYLEX|ZREVRANGEBYLEX LEX lexBound lexBound LIMIT,index,index?',
  'ZRANGE LEX lexBound lexBound BYLEX REV? LIMIT,index,index?',
  'PFADD sketch element? element?',
  'PFMERGE sketch+',
  'PUBLISH channel value',
  'PING|PING,value|ECHO,value|SELECT,database',
]

/** Also has the templates that scripts must not use, because their results can differ from Redis's. */
export const TEMPLATES = [
  ...EXACT_TEMPLATES,
  'TTL|PTTL|EXPIRETIME|PEXPIRETIME key',
  'PFCOUNT sketch+',
  'KEYS,pattern|TIME',
  'SMEMBERS set',
  'SINTER|SUNION|SDIFF set+',
  'SSCAN set 0 MATCH,pattern? COUNT,1000',
  'SRANDMEMBER set 1000',
  'ZSCAN zset 0 MATCH,pattern? COUNT,index?',
]

/** Blocking commands. A session sends them only where they cannot wait, or on connections that may wait. */
export const BLOCKING_TEMPLATES = [
  'BLPOP|BRPOP list+ float',
  'BZPOPMIN|BZPOPMAX zset+ float',
  'BRPOPLPUSH list list float',
  'BLMOVE list list LEFT|RIGHT LEFT|RIGHT float',
]

/**
 * Expands a template. Each word is a list of alternatives (`|`), each of which is a sequence (`,`) of
 * placeholders and literals. A word that ends in `?` is optional, and one that ends in `+` repeats.
 */
export function expand(random: Random, template: string): string[] {
  const args: string[] = []
  for (const word of template.split(' ')) {
    const alternatives = word.replace(/[?+]$/, '').split('|')
    let count = word.endsWith('+') ? 1 + random.below(4) : Number(!word.endsWith('?') || random.chance(0.4))
    for (; count > 0; count--)
      for (const part of random.pick(alternatives).split(','))
        args.push(`${PLACEHOLDERS[part]?.(random) ?? (random.chance(0.1) ? part.toLowerCase() : part)}`)
  }
  return args
}

/** Returns a random command. About one in ten has a missing, extra or malformed argument, or an unknown name. */
export function randomCommand(random: Random, templates = TEMPLATES): Args {
  const template = random.pick(templates)
  const args = expand(random, template)
  // With another count, the reply would be a random choice or a part of the set.
  if (random.chance(0.9) || template.endsWith('1000')) return args
  if (random.chance(0.05)) return ['NOSUCH', ...args.slice(1)]
  if (random.chance(0.25) || /^PF|^ZADD LEX|INTEGERS|SINGLE/.test(template))
    return args.slice(0, 1 + random.below(args.length))
  if (random.chance(0.3)) return [...args, ...expand(random, template).slice(-1 - random.below(2))]
  args[1 + random.below(args.length)] = random.pick(BAD_ARGUMENTS)
  if (template.includes(' LEX ')) args[1] = 'LEX'
  return args
}
