import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { MemoryPool } from '../../../base/memory-pool.ts'
import { LimitError } from '../limit-error.ts'
import { KeyStore, NO_DEADLINE } from './key-store.ts'
import { ELEMENTS_MAX, KEY_BYTES_MAX } from './limits.ts'
import { Hash, type Value } from './values.ts'

/** A store that keeps its events in `log`. */
class LoggedStore extends KeyStore {
  override featureLevel = 2
  readonly log: Buffer[] = []

  /** Runs and logs one transaction. Returns the message of its LimitError, or null if it was committed. */
  run(
    body: () => unknown,
    { user = 'ann', nowMs = 0, workMax = Number.POSITIVE_INFINITY, isBatched = false } = {},
  ): string | null {
    let spent = 0
    this.begin(user, nowMs, {
      spend(work) {
        spent += work
        if (spent > workMax) throw new LimitError('too much work')
      },
    })
    try {
      body()
      this.commit()
      return null
    } catch (error) {
      if (!(error instanceof LimitError)) throw error
      this.rollback()
      return error.message
    } finally {
      const event = isBatched ? null : this.takeEvent()
      if (event !== null) {
        this.log.push(event)
        this.apply(event)
      }
    }
  }
}

function replay(events: Iterable<Buffer>, memory?: MemoryPool): LoggedStore {
  const store = new LoggedStore(memory)
  for (const event of events) store.apply(event)
  return store
}

function names(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`)
}

function setAll(
  store: LoggedStore,
  keys: readonly string[],
  deadlineOf = (_index: number) => NO_DEADLINE,
): void {
  store.run(() => keys.map((key, index) => store.setString(key, key, deadlineOf(index))))
}

function chargesOf(memory: MemoryPool) {
  return Object.fromEntries([...memory.users].map(([user, { usedBytes }]) => [user, usedBytes]))
}

type Row = readonly [text: string, detail?: string | number]
type Model = Map<string, { type: string; rows: readonly Row[]; deadlineMs: number }>

const byText = (a: Row, b: Row) => (a[0] < b[0] ? -1 : 1)

function entriesOf(hash: Hash): Row[] {
  const rows: Row[] = []
  hash.byName.forEach((field, value) => void rows.push([field, value]))
  return rows.sort(byText)
}

function rowsOf(value: Value): Row[] {
  if (typeof value === 'string') return [[value]]
  if (value.type === 'hash') return entriesOf(value)
  if (value.type === 'list') return Array.from(value.items, (item) => [item])
  if (value.type === 'set')
    return value
      .members()
      .sort()
      .map((member) => [member])
  return Array.from(value.members, (member, rank) => [member, value.scores.at(rank)!])
}

function contentsOf(store: LoggedStore): Model {
  const model: Model = new Map()
  store.run(() => {
    for (const key of store.scan(0, 1_000).keys) {
      const value = store.get(key)!
      const type = typeof value === 'string' ? 'string' : value.type
      model.set(key, { type, rows: rowsOf(value), deadlineMs: store.deadlineOf(key)! })
    }
  })
  return model
}

const KEYS = ['', ...names('\xff\0', 30), ...names('k'.repeat(222), 20)]
const TEXTS = ['', '7', '\x007', '\xfe', 'abcdefg', 'x'.repeat(30), 'y'.repeat(600)]
const SCORES = [Number.NEGATIVE_INFINITY, 0, 0.1, 2]

/** Makes the same random change in a store and in its model. */
function changeBoth(store: KeyStore, model: Model, below: (end: number) => number): void {
  const pick = <Item>(items: readonly Item[]) => items[below(items.length)]!
  const key = pick(KEYS)
  const text = pick(TEXTS)
  const action = below(1_000)
  let { type, rows, deadlineMs } = model.get(key) ?? {
    type: pick(['string', 'hash', 'list', 'set', 'zset']),
    rows: [],
    deadlineMs: NO_DEADLINE,
  }
  const others = rows.filter((row) => row[0] !== text)
  const exists = others.length < rows.length
  const start = below(rows.length + 2)
  const count = below(3)
  if (action === 0) {
    store.flush()
    model.clear()
    rows = []
  } else if (action < 40) {
    expect(store.delete(key)).toBe(model.has(key))
    rows = []
  } else if (action < 100) {
    const target = pick(KEYS)
    store.rename(key, target)
    if (model.delete(key)) model.set(target, { type, rows, deadlineMs })
    return
  } else if (action < 200) {
    deadlineMs = pick([NO_DEADLINE, store.clockMs + below(50)])
    store.setDeadline(key, deadlineMs)
  } else if (type === 'string' && action > 400) {
    const [value] = [...rows.flat(), ''] as [string]
    const at = pick([value.length, below(value.length + 1)])
    const end = Math.min(at + count, value.length)
    store.spliceString(key, at, end - at, text)
    rows = [[value.slice(0, at) + text + value.slice(end)]]
  } else if (action < 220 || type === 'string') {
    store.setString(key, text, deadlineMs)
    type = 'string'
    rows = [[text]]
  } else if (type === 'list') {
    const items = Array.from({ length: below(4) }, () => pick(TEXTS))
    expect(store.splice(key, start, count, items)).toEqual(rows.slice(start, start + count).flat())
    rows = rows.toSpliced(start, count, ...items.map((item): Row => [item]))
  } else if (type === 'set') {
    const isAdded = action >= 450
    expect(store.editSet(key, isAdded ? 'add' : 'delete', [text, text])).toBe(Number(isAdded !== exists))
    rows = isAdded ? [...others, [text] as const].sort(byText) : others
  } else if (action < 400) {
    expect(type === 'hash' ? store.deleteField(key, text) : store.deleteMember(key, text)).toBe(exists)
    rows = others
  } else if (type === 'hash') {
    const row = [text, pick(TEXTS)] as const
    expect(store.setField(key, ...row)).toBe(!exists)
    rows = [...others, row].sort(byText)
  } else if (action < 500) {
    store.deleteRanks(key, start, start + count)
    rows = rows.toSpliced(start, count)
  } else {
    const row = [text, pick(SCORES)] as const
    expect(store.setScore(key, ...row)).toBe(!exists)
    rows = [...others, row].sort((a, b) => Number(a[1]) - Number(b[1]) || byText(a, b))
  }
  if (rows.length === 0) model.delete(key)
  else model.set(key, { type, rows, deadlineMs })
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
it.each([1, 2, 3])('matches a model through rollbacks, expiry and rolling checkpoints (seed %i)', (seed) => {
  const random = seededRandom(seed)
  const below = (end: number) => Math.floor(random() * end)
  const memory = new MemoryPool()
  const store = new LoggedStore(memory)
  let model: Model = new Map()
  let nowMs = 0
  for (let round = 0; round < 40; round++) {
    store.log.length = 0
    for (const event of store.checkpoint()) {
      store.log.push(event)
      for (let left = 10; left >= 0; left--) {
        nowMs++
        for (const [key, { deadlineMs }] of model) if (deadlineMs < nowMs) model.delete(key)
        if (below(10) === 0) store.sweep(nowMs, below(30))
        const changed = new Map(model)
        const options = {
          user: below(2) === 0 ? 'ann' : '李',
          nowMs,
          workMax: below(20),
          isBatched: left > 0,
        }
        const error = store.run(() => {
          for (let count = below(8); count > 0; count--) changeBoth(store, changed, below)
        }, options)
        if (error === null) model = changed
      }
    }
    expect(contentsOf(store)).toEqual(model)
    const replayedMemory = new MemoryPool()
    expect(contentsOf(replay(store.log, replayedMemory))).toEqual(model)
    expect(chargesOf(replayedMemory)).toEqual(chargesOf(memory))
    expect(store.expiringCount).toBe([...model.values()].filter((key) => key.deadlineMs < NO_DEADLINE).length)
  }
  store.run(() => KEYS.map((key) => store.delete(key)))
  expect([store.keyCount, chargesOf(memory)]).toEqual([0, {}])
})

it('replays the renaming of a collection from any event before a checkpoint', () => {
  const store = new LoggedStore()
  store.run(() => [store.splice('a', 0, 0, names('item', 1_000)), store.setField('c', 'replaced', '1')])
  store.run(() => store.splice('b', 0, 0, ['replaced']))
  store.run(() => [store.rename('a', 'b'), store.rename('b', 'c'), store.splice('c', 0, 1)])
  expect(store.log.at(-1)!.length).toBeLessThan(100)
  expect(contentsOf(replay(store.log))).toEqual(contentsOf(store))
  const log = [...store.log, ...store.checkpoint()]
  for (const start of [1, 2]) expect(contentsOf(replay(log.slice(start)))).toEqual(contentsOf(store))
})

it('keeps databases apart through rollbacks, a flush and a rolling checkpoint', () => {
  const store = new LoggedStore()
  const inDatabase = (database: number, body: () => unknown, options = {}) => {
    store.select(database)
    return store.run(body, options)
  }
  for (const database of [0, 7, 15])
    inDatabase(database, () => names('k', 500).map((key) => store.setString(key, `${database}`)))
  store.log.length = 0
  let step = 0
  for (const event of store.checkpoint()) {
    store.log.push(event)
    inDatabase(7, () => store.rename(`k${step}`, `k${step++}`, 3), { isBatched: true })
    const failing = () => {
      store.flush()
      store.select(15)
      store.delete('k0')
      throw new LimitError('failed')
    }
    inDatabase(0, failing, { isBatched: true })
    inDatabase(15, () => store.setString('last', '', 5))
  }
  inDatabase(0, () => store.flush())
  for (const each of [store, replay(store.log)]) {
    each.sweep(6, 1_000)
    const counts = each.databases.flatMap(({ keyCount }, database) =>
      keyCount > 0 ? [[database, keyCount]] : [],
    )
    expect(Object.fromEntries(counts)).toEqual({ 3: step, 7: 500 - step, 15: 500 })
  }
})

it('skips a checkpoint only after it has replayed a complete one', () => {
  const [first, second] = ['a', 'b'].map((prefix) => {
    const store = new LoggedStore()
    setAll(store, names(prefix, 1_000))
    return [...store.checkpoint()]
  })
  expect(replay([...first!, ...second!]).keyCount).toBe(1_000)
  for (const partial of [first!.slice(1), first!.slice(0, -1)])
    expect(replay([...partial, ...second!]).has('b0')).toBe(true)
})

it('keeps the event format stable', () => {
  const store = new LoggedStore()
  store.run(
    () => {
      store.setString('a', 'b', 2)
      store.flush()
      store.setField('h', 'f', 'v')
      store.deleteField('h', 'f')
      store.splice('l', 0, 0, ['i'])
      store.setScore('z', 'm', 1)
      store.setDeadline('z', 2)
      store.editSet('s', 'add', ['a', 'b'])
      store.editSet('s', 'delete', ['a'])
    },
    { nowMs: 1 },
  )
  expect(store.log[0]!.toString('hex')).toMatchInlineSnapshot(
    `"3ff000000000000000000000000000000003616e6e03016101400000000000000001620100040168000801680101660176090168016602016805016c000a016c000001016906017a000b017a000001016d3ff000000000000007017a0140000000000000000e0173000f01730201610162100173010161"`,
  )
  expect(() => replay([Buffer.from([...store.log[0]!, 99, 0])])).toThrow('unknown operation 99')
})

it('keeps the fields of a hash in insertion order while one is deleted and added repeatedly', () => {
  const store = new LoggedStore()
  store.run(() => {
    for (const field of ['a', '2', '1']) store.setField('hash', field, '')
    for (const value of names('', 3_000)) {
      store.deleteField('hash', 'a')
      store.setField('hash', 'a', value)
    }
  })
  expect((store.get('hash') as Hash).fieldsAndValues()).toEqual(['2', '', '1', '', 'a', '2999'])
})

it('matches a Map while a hash with very long fields grows and shrinks', () => {
  const random = seededRandom(1)
  const fields = [...names('', 1_000), ...names('f'.repeat(16_383), 5)]
  const hash = new Hash()
  const model = new Map<string, string>()
  for (const keptShare of [0.9, 0.5, 0.1, 0.9, 0]) {
    for (const field of [...fields, ...fields]) {
      const value = random() < keptShare ? `${random()}` : undefined
      if (hash.set(field, value) !== model.get(field))
        expect.fail(`wrong previous value of ${field.slice(-9)}`)
      if (value === undefined) model.delete(field)
      else model.set(field, value)
    }
    expect([hash.size, entriesOf(hash)]).toEqual([model.size, [...model].sort(byText)])
  }
})

it('reports only committed changes', () => {
  const changes: unknown[] = []
  const store = new LoggedStore(undefined, {
    onChange: (_database, key) => changes.push(key),
    onFlush: () => changes.push('flush'),
  })
  store.run(() => store.setString('undone', ''), { workMax: 0 })
  store.run(() => [store.deleteField('x', 'f'), store.splice('x', 0, 1), store.delete('x')])
  setAll(store, ['a', 'b'], (index) => index)
  store.sweep(1, 100)
  store.run(() => store.flush())
  expect(changes).toEqual(['a', 'b', 'a', 'flush'])
})

it('finds keys whether or not they come in the announced order', () => {
  const store = new LoggedStore()
  const keys = names('key', 100)
  setAll(store, keys)
  for (const order of [keys, keys.flatMap((key, index) => [key, keys[index >> 1]!]), keys.toReversed()]) {
    store.expectLookups(0, keys)
    expect(order.map((key) => store.get(key))).toEqual(order)
  }
})

describe('scan', () => {
  it('returns each lasting key once while the table grows, shrinks and fails over', () => {
    let store = new LoggedStore()
    store.seed({ uniqueId: () => 'first-leader' })
    const lasting = names('lasting', 200)
    const temporary = names('temporary', 4_000)
    setAll(store, lasting)
    const seen: string[] = []
    let step = 0
    for (let cursor = 0; step === 0 || cursor !== 0; step++) {
      const batch = temporary.slice((step % 40) * 100, ((step % 40) + 1) * 100)
      if (step % 80 < 40) setAll(store, batch)
      else store.run(() => batch.map((key) => store.delete(key)))
      if (step === 100) store = replay(store.checkpoint())
      store.seed({ uniqueId: () => 'second-leader' })
      const page = store.scan(cursor, 3)
      seen.push(...page.keys.filter((key) => key.startsWith('lasting')))
      cursor = page.cursor
    }
    expect(step).toBeGreaterThan(200)
    expect(seen.sort()).toEqual(lasting.sort())
  })

  it('orders keys by a secret hash', () => {
    const [first, second] = ['first-secret', 'second-secret'].map((id) => {
      const store = new LoggedStore()
      store.seed({ uniqueId: () => id })
      setAll(store, names('key', 20))
      return store.scan(0, 100).keys
    })
    expect(first).not.toEqual(second)
  })
})

describe('expiry', () => {
  it('does not revive a key that a rolled-back request found expired', () => {
    const store = new LoggedStore()
    setAll(store, ['lock'], () => 10)
    store.run(() => expect(store.has('lock')).toBe(true), { nowMs: 10 })
    expect(store.log).toHaveLength(1)
    expect(store.run(() => store.has('lock'), { nowMs: 11, workMax: 0 })).toBe('too much work')
    expect(contentsOf(replay(store.log)).size).toBe(0)
  })

  it('sweeps exactly the expired keys, in bounded steps', () => {
    const store = new LoggedStore()
    setAll(store, names('key', 5_000), (index) => (index * 37) % 5_000)
    for (let nowMs = 250; nowMs <= 5_000; nowMs += 250) {
      let stepCount = 1
      while (store.sweep(nowMs, 50)) stepCount++
      expect(stepCount).toBeGreaterThanOrEqual(5)
      expect([store.keyCount, store.expiredCount]).toEqual([5_000 - nowMs, nowMs])
    }
  })

  it('sweeps a key that a deletion has moved among keys without a deadline', () => {
    const store = new LoggedStore()
    setAll(store, names('key', 1_000), (index) => (index === 999 ? 1 : NO_DEADLINE))
    store.run(() => store.delete('key100'))
    store.sweep(2, 100)
    expect(store.expiredCount).toBe(1)
  })

  it('keeps the clock in the checkpoint of an empty store', () => {
    const store = new KeyStore()
    store.sweep(77, 1)
    expect(replay(store.checkpoint()).clockMs).toBe(77)
  })
})

describe('limits', () => {
  const large = 'x'.repeat(new KeyStore().limits.value)

  it.each<[string, (store: KeyStore) => unknown]>([
    ['key would have 4097 bytes', (store) => store.rename('a', 'k'.repeat(KEY_BYTES_MAX + 1))],
    ['string would have 1048577 bytes', (store) => store.setString('a', `${large}x`)],
    [
      'collection would have 4194305 bytes',
      (store) => store.splice('b', 0, 0, [large, large, large, large, 'x']),
    ],
    ['500000 elements', (store) => store.splice('b', 0, 0, Array(500_000).fill(''))],
    [
      '100001 elements',
      (store) => names('m', ELEMENTS_MAX + 1).map((name, rank) => store.setScore('b', name, rank)),
    ],
    ['writes of the request', (store) => names('k', 6).map((key) => store.setString(key, large))],
  ])('rejects a write and changes nothing: %s', (message, write) => {
    const store = new LoggedStore()
    setAll(store, ['a'])
    const before = contentsOf(store)
    expect(store.run(() => write(store))).toContain(message)
    expect(contentsOf(store)).toEqual(before)
    expect(store.log).toHaveLength(1)
  })

  it('lists a collection while it is almost full', () => {
    const store = new LoggedStore()
    store.run(() => store.splice('queue', 0, 0, Array(0.8 * ELEMENTS_MAX - 1).fill('')))
    expect([...store.crowdedKeys()]).toEqual([])
    store.run(() => store.splice('queue', 0, 0, ['new']))
    expect([...store.crowdedKeys()]).toEqual(['queue'])
    store.run(() => store.splice('queue', 0, 1))
    expect([...store.crowdedKeys()]).toEqual([])
  })

  it('lets a transaction push to a full list and then trim it', () => {
    const store = new LoggedStore()
    store.run(() => store.splice('window', 0, 0, names('', ELEMENTS_MAX)))
    const push = () => store.splice('window', 0, 0, ['new'])
    expect(store.run(push)).toContain('100001 elements')
    expect(store.run(() => [push(), store.splice('window', ELEMENTS_MAX, 1)])).toBeNull()
  })

  it('accepts transactions that do not grow when the memory is full', () => {
    const first = new LoggedStore()
    first.run(() => [first.setString('count', '9'), first.splice('window', 0, 0, ['1', '2'])])
    const store = replay(first.log, limitedMemory(1).state)
    const push = () => store.splice('window', 0, 0, ['3'])
    expect(store.run(push)).toMatch(/^OOM .*service.memory.bytes/)
    expect(store.run(() => [push(), store.splice('window', 2, 1)])).toBeNull()
    expect(store.run(() => store.setString('count', '-9223372036854775808', 5), { user: 'bob' })).toBeNull()
    expect(store.run(() => store.delete('window'), { user: 'bob' })).toBeNull()
  })

  it('charges a key to the user who replaces or renames it', () => {
    const memory = new MemoryPool()
    const store = new LoggedStore(memory)
    store.run(() => [store.setString('a', ''), store.setString('b', '')])
    store.run(() => [store.setString('a', large), store.rename('b', 'c')], { user: 'bob' })
    expect([...memory.users.keys()]).toEqual(['bob'])
  })

  it('keeps the owner of a key that another user extends, and leaves room for that owner', () => {
    const memory = limitedMemory(20_000, 50, 80).state
    const store = new LoggedStore(memory)
    const text = 'x'.repeat(1_000)
    store.run(() => [store.setString('a', text), store.setField('b', 'f', text)], { user: 'ann' })
    store.run(() => store.setString('a', `${text} and more`), { user: 'bob' })
    for (
      let field = 0;
      store.run(() => store.setField('b', `${field}`, 'v'), { user: 'bob' }) === null;
      field++
    );
    expect([...memory.users.keys()]).toEqual(['ann'])
    expect(store.run(() => store.setString('c', text), { user: 'ann' })).toBeNull()
  })
})

it('charges the rename of a hash for its fields and its values', () => {
  const store = new LoggedStore()
  store.featureLevel = 1
  for (let index = 0; index < 600; index++) store.run(() => store.setField('a', String(index), 'v'))
  expect(store.run(() => store.rename('a', 'b'), { workMax: 150 })).toBe('too much work')
  expect(store.run(() => store.rename('a', 'b'), { workMax: 250 })).toBeNull()
})
