import type { Random } from '../random.ts'
import { type Args, EXACT_TEMPLATES, expand, randomCommand } from './command-generator.ts'

/**
 * A grammar of Lua programs, in which `$name` refers to a rule. The first alternative of each rule ends the
 * recursion. No program prints an address, or depends on the order of a table's keys.
 */
const RULES: Readonly<Record<string, readonly string[]>> = {
  statement: [
    'a = $call',
    'b = $call',
    'a = $any',
    'b = {a, $call}',
    'if $boolean then $statement else $statement end',
    'for i = 1, 3 do $statement end',
    'a = {pcall(function() $statement end)}',
    'if $boolean then $unusual end',
  ],
  unusual: [
    'redis.setresp(3)',
    'error($word)',
    'error($word, 0)',
    'error($reply)',
    'assert($boolean, $word)',
    'a = undefined',
    'undefined = 1',
    'string.len = nil',
    'a = a + 1',
    'a = #b',
    'a = b.x.y',
    'redis.call()',
    'a = redis.pcall("GET", {})',
    'a = redis.pcall("MULTI")',
    'a = redis.pcall("BLPOP", KEYS[1], 0)',
    'a = redis.replicate_commands()',
    'return $any',
  ],
  call: [
    'redis.call($command)',
    'redis.pcall($command)',
    'redis.pcall($command)',
    'redis.pcall(unpack({$command}))',
    'redis.call("SET", KEYS[1], $number, "GET")',
    'redis.call("APPEND", KEYS[1], $string)',
  ],
  any: [
    'a',
    'b',
    'nil',
    '$number',
    '$string',
    '$boolean',
    '$table',
    '$call',
    '$reply',
    '{ok = $word}',
    '$typed',
  ],
  literal: ['1', '0', '(-7)', '3.99', '(-0.5)', '0.1', '255', '1e15', '2^53', '1e100', '1700000000123'],
  number: [
    '$literal',
    '$literal',
    '($number + $number)',
    '($number * $literal)',
    '($number / 3)',
    '($number % 7)',
    'math.floor($number)',
    'math.ceil($number)',
    'math.max($number, $number)',
    '#$string',
    '#$table',
    '(tonumber(ARGV[1]) or 0)',
    'bit.bxor($bits, 5)',
    'bit.lshift($bits, 28)',
  ],
  // Lua BitOp defines results only for integers up to 2^51.
  bits: ['1', '(-7)', '255', '2^31', '1700000000123'],
  word: ['"a"', '""', '"ERR two words"', '"-CODE text"', '"12"', '"x\\r\\ny"', '"\\255/"'],
  string: [
    '$word',
    'KEYS[1]',
    'ARGV[2]',
    'type($any)',
    'tostring($number)',
    '($string .. $number)',
    'string.sub($string, 2, -2)',
    'string.upper($string)',
    'string.rep($string, 2)',
    'string.format("%d %.3f %q", $literal, $number, $string)',
    '(string.gsub($string, $pattern, "<%0>"))',
    'table.concat({$string, $number}, ":")',
    'redis.sha1hex($string)',
    'bit.tohex($bits)',
    'cjson.encode($data)',
    'cmsgpack.pack($data)',
    'struct.pack(">I2d", 513, $number)',
  ],
  pattern: ['"%d+"', '"(%a)(.-)$"', '"^."', '"[^%w]"', '"x*"', '"()a"'],
  boolean: ['true', 'false', '(not a)', '(a == $any)', '($number < $number)', '(type(a) == "table")'],
  data: ['$literal', '$number', '$string', '$boolean', '{}', '{$data, $data}', '{k = $data}'],
  table: [
    'KEYS',
    'ARGV',
    '{}',
    '{$any, $any}',
    '{a, b, $any}',
    '{string.find($string, $pattern)}',
    '{cjson.decode(cjson.encode($data))}',
    '{cmsgpack.unpack(cmsgpack.pack($data))}',
    '{struct.unpack("Bc0I", struct.pack("Bc0I", 2, "ab", 7))}',
  ],
  reply: ['{err = $word}', 'redis.error_reply($word)'],
  typed: ['redis.status_reply($word)', '{double = $number}', '{map = {k = $any}}', '{set = {k = $any}}'],
}
const DEPTH_MAX = 5

/** Returns the source of a script. A few have a syntax error. */
export function randomScript(random: Random): string {
  const statements = '$statement;\n'.repeat(random.below(4))
  const result = random.chance(0.01) ? '(' : random.pick(['$any', '$call', '{a or 0, b or 0, $any}'])
  return derive(random, `local a, b\n${statements}return ${result}`, 0)
}

/** Returns the key count, keys and arguments for a script. */
export function randomScriptArguments(random: Random): Args {
  return expand(random, random.chance(0.02) ? '0|-1|9|X string?' : '1 string integer value')
}

function derive(random: Random, text: string, depth: number): string {
  return text.replace(/\$(\w+)/g, (_match, name: string) => {
    if (name === 'command') return randomCommand(random, EXACT_TEMPLATES).map(luaLiteral).join(', ')
    const alternatives = RULES[name]!
    return derive(random, depth < DEPTH_MAX ? random.pick(alternatives) : alternatives[0]!, depth + 1)
  })
}

/** Short integers become Lua numbers, which `redis.call` must convert back. */
function luaLiteral(text: string): string {
  if (/^-?[1-9]\d{0,14}$/.test(text)) return text
  return `"${text.replace(/["\\\0\r\n]/g, (character) => `\\${`${character.charCodeAt(0)}`.padStart(3, '0')}`)}"`
}
