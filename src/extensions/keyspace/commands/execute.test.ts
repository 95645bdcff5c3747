import { readFileSync } from 'node:fs'
import { describe, expect, it, vi } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { elementHash } from '../../../base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../base/sketch/hyperloglog.ts'
import { encodeReply, isErrorReply, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import { LimitError } from '../limit-error.ts'
import { REQUEST_WORK_MAX, SHORT_WORK_MAX } from '../state/request-runner.ts'
import { KeyStore } from '../store/key-store.ts'
import { ELEMENTS_MAX } from '../store/limits.ts'
import type { CommandContext } from './command.ts'
import { COMMANDS } from './command-table.ts'
import { execute } from './execute.ts'

/** Commands with the RESP3 replies of Redis 7.0.15. Spaces replace the line breaks of a reply. */
const TRANSCRIPTS = readFileSync(new URL('redis-replies.txt', import.meta.url), 'latin1')
  .split(/^# /m)
  .slice(1)
  .map((section) => {
    const [title, ...lines] = section.trim().split('\n')
    return { title, steps: lines.map((line) => line.split(' => ') as [string, string]) }
  })
const WALL_OFFSET_MS = 1_700_000_000_000
const NOPERM = { error: 'NOPERM denied' }

function createKeyspace() {
  const store = new KeyStore()
  store.featureLevel = 2
  const random = seededRandom(1)
  function run(line: string, overrides: Partial<CommandContext> = {}): Reply {
    const context = {
      store,
      nowMs: 0,
      wallOffsetMs: WALL_OFFSET_MS,
      readUnixUs: () => WALL_OFFSET_MS * 1000,
      denial: () => undefined,
      allows: () => true,
      mayReadPrefix: () => true,
      allowsEveryKey: () => true,
      user: 'user',
      spend() {},
      random,
      publish: () => 0,
      subscriberCounts: () => [],
      ...overrides,
    }
    store.takeEvent()
    store.begin(context.user, context.nowMs, context)
    const reply = execute(line.split(' '), context)
    store.commit()
    return reply
  }
  return { store, run }
}

function deny(permissions: RegExp): Partial<CommandContext> {
  const allows = (...request: string[]) => !permissions.test(request.join(' '))
  return {
    allows,
    mayReadPrefix: allows,
    allowsEveryKey: () => false,
    denial: (...request) => (allows(...request) ? undefined : 'denied'),
  }
}

function numbers(count: number): string {
  return Array.from({ length: count }, (_, index) => index).join(' ')
}

describe('replies recorded from Redis', () => {
  it.each(TRANSCRIPTS)('$title', ({ steps }) => {
    const { store, run } = createKeyspace()
    for (const [line, expected] of steps) {
      const reply = run(line)
      expect(encodeReply(reply, true).replaceAll('\r\n', ' ').trim(), line).toBe(expected)
      if (isErrorReply(reply)) expect(store.pendingBytes, line).toBe(0)
    }
  })

  it('cover every command but TIME', () => {
    const names = TRANSCRIPTS.flatMap(({ steps }) => steps.map(([line]) => line.split(' ')[0]!.toLowerCase()))
    expect(COMMANDS.map(({ name }) => name).filter((name) => !names.includes(name))).toEqual(['time'])
  })
})

describe('permissions', () => {
  it('let no command change a key without write permission', () => {
    for (const { steps } of TRANSCRIPTS) {
      const { store, run } = createKeyspace()
      for (const [line] of steps) {
        // Deletes expired keys, which any command may do.
        run('keys *')
        run(line, deny(/^(write|alter)/))
        expect(store.pendingBytes, line).toBe(0)
        run(line)
      }
    }
  })

  it('cover exactly the keys in the synopsis of each command', () => {
    for (const { name, syntax } of COMMANDS) {
      const words = syntax.replace(/[[\]]| \.\.\./g, '').match(/\S+/g) ?? []
      const args = words.map((word, index) => (word === 'numkeys' ? '2' : `${word}${index}`))
      const checked = new Set<string>()
      createKeyspace().run([name, ...args].join(' '), {
        denial: (_, type, key) => void (type === 'key' && checked.add(key)),
      })
      const isChecked = /^(key|source|destination)/
      expect([...checked], name).toEqual(args.filter((word) => isChecked.test(word)))
    }
  })

  it.each([
    'set k v GET',
    'getset k v',
    'getdel k',
    'getex k',
    'incrby k 0',
    'hincrby k f 0',
    'lpop k',
    'blpop mine k 0',
    'zadd k xx INCR 0 m',
    'zpopmin k',
    'bzpopmin mine k 0',
    'brpoplpush k mine 0',
    'rename k mine',
    'rpoplpush k mine',
    'pfmerge mine k',
    'spop k',
    'smove k mine m',
    'sunionstore mine other k',
    'sintercard 2 mine k',
  ])('deny `%s` without read permission', (line) => {
    expect(createKeyspace().run(line, deny(/^read key k$/))).toEqual(NOPERM)
  })

  it('deny PUBLISH without write permission for the channel', () => {
    expect(createKeyspace().run('publish news a', deny(/^write channel news$/))).toEqual(NOPERM)
  })

  it('hide unreadable channels from PUBSUB', () => {
    const hubs = [
      { news: 1, secret: 1 },
      { news: 2, sport: 1 },
    ].map((counts) => new Map(Object.entries(counts)))
    const context = { ...deny(/secret/), subscriberCounts: () => hubs }
    const lines = ['channels', 'channels s*', 'numsub news none', 'numsub news secret']
    expect(lines.map((line) => createKeyspace().run(`pubsub ${line}`, context))).toEqual([
      ['news', 'sport'],
      ['sport'],
      ['news', 3, 'none', 0],
      NOPERM,
    ])
  })

  it('hide unreadable keys from SCAN, KEYS and DBSIZE', () => {
    const { run } = createKeyspace()
    run('mset mine 1 secret 2')
    const replies = ['scan 0', 'keys *', 'dbsize'].map((line) => run(line, deny(/secret|cluster/)))
    expect(replies).toEqual([['0', ['mine']], ['mine'], 1])
  })
})

describe('FLUSHDB without alter on the cluster', () => {
  const prefixed = deny(/cluster|key other/)
  const unprefixed = { ...deny(/cluster/), allowsEveryKey: () => true }
  const refusal = (advice: string) => ({
    error: expect.stringMatching(`^NOPERM .* deleted nothing: .*${advice}`),
  })

  it('deletes the keys of its prefix, and leaves hidden keys and other databases', () => {
    const { run } = createKeyspace()
    for (const line of ['set mine 1', 'select 1', 'mset mine 1 mine:2 2']) run(line)
    run('set other 1', { user: 'bob' })
    expect(run('flushdb', prefixed)).toBe(OK)
    expect(['keys *', 'select 0', 'keys *'].map((line) => run(line))).toEqual([['other'], OK, ['mine']])
  })

  it.each([
    ['another user created', 'bob', unprefixed],
    ['another user created within the prefix', 'bob', prefixed],
    ['the user can only read', 'user', deny(/cluster|write key kept/)],
  ])('deletes nothing while there is a key that %s', (_, user, access) => {
    const { run } = createKeyspace()
    run('set mine 1')
    run('set kept 1', { user })
    expect([run('flushdb', access), run('dbsize')]).toEqual([refusal('database of your own'), 2])
    run('del kept')
    expect([run('flushdb', access), run('dbsize')]).toEqual([OK, 0])
  })

  it('needs write on every key for a large database', () => {
    const { store, run } = createKeyspace()
    run('set mine 1')
    vi.spyOn(store, 'databases', 'get').mockReturnValueOnce([{ keyCount: 20_001, expiringCount: 0 }])
    expect(run('flushdb', prefixed)).toEqual(refusal('SCAN and DEL'))
    const search = vi.spyOn(store, 'keysWithPrefix')
    expect(['dbsize', 'flushdb', 'dbsize'].map((line) => run(line, unprefixed))).toEqual([1, OK, 0])
    expect(search).not.toHaveBeenCalled()
  })
})

describe('time', () => {
  it('keeps the remaining time of a key when the wall clock steps', () => {
    const { run } = createKeyspace()
    run(`set k v pxat ${WALL_OFFSET_MS + 500}`)
    const later = { nowMs: 100, wallOffsetMs: WALL_OFFSET_MS + 60_000 }
    expect(run('pttl k', later)).toBe(400)
    expect(run('time', { readUnixUs: () => 1_700_000_060_000_123 })).toEqual(['1700000060', '123'])
  })

  it('caps a deadline at the largest exact number', () => {
    const { run } = createKeyspace()
    run('set k v pxat 9223372036854775807')
    expect(run('pexpiretime k')).toBe(Number.MAX_SAFE_INTEGER)
  })
})

describe('the work limit', () => {
  function budget(workMax = SHORT_WORK_MAX): Partial<CommandContext> {
    let remaining = workMax
    return {
      spend(work) {
        remaining -= work
        if (remaining < 0) throw new LimitError('ERR too much work')
      },
    }
  }

  it.each([
    ['a large reply', `set k ${'v'.repeat(1_000_000)}`, `mget${' k'.repeat(100)}`],
    ['a quadratic pattern', `set ${'a'.repeat(4000)} v`, `keys *${'a'.repeat(2000)}b`],
    ['a huge offset', 'set k v', 'setrange k 9223372036854775807 v'],
    ['a huge negative count', 'sadd k m', 'srandmember k -9223372036854775807'],
    ['many copies of a long member', `sadd k ${'m'.repeat(1_000_000)}`, 'srandmember k -100'],
    ['a union of many sets', `sadd k ${numbers(5000)}`, `sunion${' k'.repeat(100)}`],
    ['a difference from many missing sets', `sadd k ${numbers(5000)}`, `sdiff k${' none'.repeat(100)}`],
    ['many lookups of a long member', `sadd k ${'m'.repeat(1_000_000)}`, `sintercard 50${' k'.repeat(50)}`],
    ['a union of many sketches', `pfadd k ${numbers(5000)}`, `pfcount${' k'.repeat(2000)}`],
  ])('stops %s', (_, setup, line) => {
    const { run } = createKeyspace()
    run(setup)
    expect(() => run(line, budget())).toThrow(LimitError)
  })

  it('allows KEYS with a selective prefix among 100,000 keys', () => {
    const { run } = createKeyspace()
    for (let index = 0; index < 100_000; index++) run(`set user:${index} 1`)
    run('rpush limits:a 1')
    run('set limits:expired 1 px 1')
    expect(run('keys limits:*', { ...budget(), nowMs: 2 })).toEqual(['limits:a'])
    expect(run('keys user:777?7', budget())).toHaveLength(10)
    expect(() => run('keys *a', budget())).toThrow(LimitError)
  })

  it('does not reveal whether a hidden key has the prefix of a KEYS pattern', () => {
    const { run } = createKeyspace()
    run('set secret:a 1')
    const [hit, miss] = ['keys secret:a*', 'keys secret:b*'].map((line) => {
      const charges: number[] = []
      run(line, { ...deny(/secret/), spend: (work) => charges.push(work) })
      return charges
    })
    expect(hit).toEqual(miss)
  })

  it('allows a pattern with many stars', () => {
    const { run } = createKeyspace()
    run(`set ${'a'.repeat(4000)} v`)
    expect(run(`keys ${'a*'.repeat(100)}b`, budget())).toEqual([])
  })

  it.each([
    ['rpush', 'lrange k 0 -1'],
    ['hset', 'hgetall k'],
    ['zadd', 'zrange k 0 -1 withscores'],
  ])('allows reading the largest collection of %s', (name, line) => {
    const { run } = createKeyspace()
    const count = name === 'rpush' ? ELEMENTS_MAX : 2 * ELEMENTS_MAX
    run(`${name} k ${numbers(count)}`)
    expect(encodeReply(run(line, budget(REQUEST_WORK_MAX)), false).split('\r', 1)).toEqual([`*${count}`])
  })

  it('allows each command on the largest set, also with a long key', () => {
    const { run } = createKeyspace()
    const copy = 'c'.repeat(1_000)
    const work = () => budget(REQUEST_WORK_MAX)
    run(`sadd k ${numbers(ELEMENTS_MAX)}`)
    expect(run(`sunionstore ${copy} k`, work())).toBe(ELEMENTS_MAX)
    expect(run(`sunionstore k k ${copy}`, work())).toBe(ELEMENTS_MAX)
    expect(run(`sinterstore k k ${copy}`, work())).toBe(ELEMENTS_MAX)
    expect(run(`sscan k 0 count ${ELEMENTS_MAX}`, work())).toHaveProperty('1.length', ELEMENTS_MAX)
    expect(run(`spop ${copy} ${ELEMENTS_MAX - 1}`, work())).toHaveProperty('set.length', ELEMENTS_MAX - 1)
    expect(() => run('sadd k more')).toThrow('100001 elements')
  })
})

describe('the cost of a command', () => {
  it.each([
    ['rpush', 'lrem k 1 0'],
    ['rpush', 'lrem k -1 LAST'],
    ['rpush', 'lpos k 0'],
    ['rpush', 'lpos k missing maxlen 10'],
    ['rpush', 'linsert k after 0 new'],
    ['sadd', 'sscan k 0'],
    ['sadd', 'sintercard 2 k k limit 10'],
    ['hset', 'rename k other'],
    ['hset', 'hscan k 0'],
    ['zadd', 'zscan k 0'],
    ['pfadd', 'pfadd k 0'],
    ['pfadd', 'pfcount k'],
  ])('does not grow with a key of %s in `%s`', (name, line) => {
    const { run } = createKeyspace()
    run(`${name} k ${numbers(4_000)}`)
    if (/scan|count/.test(line)) run(line)
    let work = 0
    run(line.replace('LAST', '3999'), { spend: (amount) => (work += amount) })
    expect(work).toBeLessThan(30)
  })

  it.each([
    [2, 50],
    [1, 10_050],
  ])('at release level %i includes about %i bytes of log for APPEND', (level, bytes) => {
    const { store, run } = createKeyspace()
    store.featureLevel = level
    run(`set k ${'v'.repeat(10_000)}`)
    run('append k end')
    expect(store.pendingBytes).toBeCloseTo(bytes, -2)
    expect(run('getrange k -4 -1')).toBe('vend')
  })
})

it.each([
  ['hscan', 'hset k @ 1', 'hdel k @'],
  ['sscan', 'sadd k @', 'srem k @'],
  ['zscan', 'zadd k 1 @', 'zrem k @'],
])(
  '%s returns each lasting element in short pages, during edits and on another leader',
  (name, add, remove) => {
    const leaders = [createKeyspace(), createKeyspace()]
    const edit = (line: string, prefix: string, count: number) => {
      for (let index = 0; index < count; index++)
        for (const { run } of leaders) run(line.replace('@', `${prefix}${index}`))
    }
    edit(add, 'lasting', 150)
    const seen = new Set<string>()
    let cursor = '0'
    let step = 0
    do {
      const [next, items] = leaders[step++ % 2]!.run(`${name} k ${cursor} count 5`) as [string, string[]]
      expect(items.length).toBeLessThan(60)
      for (const item of items) if (item.startsWith('lasting')) seen.add(item)
      if (step === 3 || step === 9) edit(step === 3 ? add : remove, '', 600)
      edit(step % 2 === 0 ? remove : add, 'brief', 10)
      cursor = next
    } while (cursor !== '0')
    expect([seen.size, step > 9]).toEqual([150, true])
  },
)

describe('sets', () => {
  const membersOf = (reply: Reply) => (reply as { set: string[] }).set

  it.each(['srandmember k 2', 'srandmember k -2', 'spop k 2'])('choose evenly in `%s`', (line) => {
    const { run } = createKeyspace()
    const counts = [0, 0, 0, 0, 0]
    for (let round = 0; round < 1_000; round++) {
      run(`sadd k ${numbers(5)}`)
      const chosen = Object.values(run(line)!).flat()
      if (!line.includes('-')) expect(new Set(chosen).size).toBe(2)
      for (const member of chosen) counts[Number(member)]!++
    }
    for (const count of counts) expect(Math.abs(count - 400)).toBeLessThan(60)
  })

  it('lose the same members in a replay as in SPOP', () => {
    const { store, run } = createKeyspace()
    const replica = createKeyspace()
    const popped = [`sadd k ${numbers(3_000)}`, 'spop k', 'spop k 1500'].map((line) => {
      const reply = run(line)
      replica.store.apply(store.takeEvent()!)
      return reply
    })
    const all = [popped[1], ...membersOf(popped[2]!), ...membersOf(replica.run('smembers k'))]
    expect(all.sort()).toEqual(numbers(3_000).split(' ').sort())
  })
})

describe('HyperLogLog', () => {
  it('estimates a large count', () => {
    const { run } = createKeyspace()
    run(`pfadd k ${numbers(20_000)}`)
    expect(Number(run('pfcount k')) / 20_000).toBeCloseTo(1, 1)
  })

  it('edits a sparse and a dense sketch in place, as if it were decoded', () => {
    const { run } = createKeyspace()
    const model = new HyperLogLog()
    const add = (element: string) => {
      const hash = elementHash(Buffer.from(element))
      const isNew = model.growthBytes(hash) !== null
      model.add(hash)
      return Number(isNew)
    }
    numbers(3_000).split(' ').forEach(add)
    run(`pfadd k ${numbers(3_000)}`)
    for (let element = 2_990; element < 3_200; element++) {
      expect(run(`pfadd k ${element}`)).toBe(add(`${element}`))
      if (element % 40 === 0) expect(run('pfcount k')).toBe(Math.round(model.estimate()))
    }
    expect(model.isSparse).toBe(false)
    expect(run('get k') === `MHL1${model.encode().toString('latin1')}`).toBe(true)
  })

  it('returns an integer for forged registers', () => {
    const { run } = createKeyspace()
    run(`set k MHL1${'\xff'.repeat(12 * 1024)}`)
    expect(run('pfcount k')).toSatisfy(Number.isSafeInteger)
  })
})
