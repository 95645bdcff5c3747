// Preloaded, because a lazy import would take real time.
import '../../../src/broker/startup/admin-backend.ts'
import { describe, expect, it, vi } from 'vitest'
import { runCliOnClock } from '../../support/clients/run-cli.ts'
import { OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, TIERED } from '../../support/fixtures/archive-fixture.ts'
import {
  objectsWithMarker,
  pendingCopies,
  requestErasure,
  untilErased,
} from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { rollBack, takeDiskSnapshot } from '../../support/fixtures/rollback.ts'

/* A request is complete only with proof that no object has its records. */

const MARKER = 'x-personal-data'
const SETTINGS = { 'remote.delete.delay.ms': '86400000', 'http.listener': '127.0.0.1:0' }

/** Starts a broker whose archive has one object for each list of values. */
async function startWith(...objects: readonly (readonly string[])[]): Promise<ArchiveFixture> {
  const fixture = await ArchiveFixture.start(1, SETTINGS)
  await fixture.createTopic()
  for (const values of objects) await fixture.archive(...values)
  return fixture
}

async function cli({ cluster, running }: ArchiveFixture, line: string): Promise<string> {
  const { port, httpUrl } = running[0]!.broker
  const { exitCode, out, notes } = await runCliOnClock(cluster, port, `${line} --http ${httpUrl}`)
  return `${exitCode}: ${out}${notes.join('\n')}`
}

/** Waits until the status of a request gives a matching reason, and the archive is its only pending copy. */
async function untilBlocked(fixture: ArchiveFixture, id: string, reason: RegExp): Promise<void> {
  await fixture.eventually(async () => reason.test(await cli(fixture, `erase describe ${id}`)), true)
  await fixture.cluster.pass(5_000)
  expect(await pendingCopies(fixture, id)).toEqual(['archive null'])
}

/** Deletes an object, and resolves to a function that puts it back. */
async function lose({ store }: ArchiveFixture, index: number): Promise<() => Promise<void>> {
  const key = (await store.recordKeys())[index]!
  const object = await store.take(key)
  return () => store.direct.put(key, object)
}

describe('a missing object', () => {
  it.each([0, 1, 2])('at position %i keeps a request open until it is put back', async (index) => {
    const fixture = await startWith(...['a', 'b', 'c'].map((value) => [value, MARKER]))
    const putBack = await lose(fixture, index)
    const id = await requestErasure(fixture, ['x'])
    const offsets = `offsets ${2 * index} to ${2 * index + 1}`
    await untilBlocked(fixture, id, new RegExp(`t \\[0\\]: no object in .* ${offsets}: put the object back`))
    await putBack()
    await untilErased(fixture, id)
    expect([await objectsWithMarker(fixture.store, MARKER), await fixture.read()]).toEqual([
      0,
      ['a', 'b', 'c'],
    ])
  })

  it.each([0, 1])(
    'at position %i no longer counts after the deletion that the status suggests',
    async (index) => {
      const fixture = await startWith(['a', MARKER], ['b', MARKER])
      await lose(fixture, index)
      const id = await requestErasure(fixture, ['x'])
      const before = 2 * index + 2
      await untilBlocked(fixture, id, new RegExp(`records delete TOPIC --partition 0 --before ${before}'`))
      expect(await fixture.deleteRecords(before)).toBe(before)
      await untilErased(fixture, id)
      expect(await objectsWithMarker(fixture.store, MARKER)).toBe(0)
    },
  )

  it('after the end offset of a request keeps it open with a reason, because it can have a later copy', async () => {
    const fixture = await startWith(['a', MARKER])
    const putBack = await lose(fixture, 0)
    const id = await requestErasure(fixture, ['x'])
    await fixture.archive('b')
    await fixture.archive('c')
    await putBack()
    const putBackLater = await lose(fixture, 1)
    const hasReason = async () =>
      /services, t \[0\]: cannot read offset 2/.test(await cli(fixture, `erase describe ${id}`))
    await fixture.eventually(hasReason, true)
    await putBackLater()
    await untilErased(fixture, id)
  })
})

it('hides the records of a previous version that is put back, until archive check erases them', async () => {
  const fixture = await startWith(['a', MARKER], ['b'])
  const putBack = await lose(fixture, 0)
  await putBack()
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  expect(fixture.running[0]!.lines.filter((line) => line.includes('failed to erase'))).toEqual([])
  await fixture.archive('x-later')
  expect(await cli(fixture, 'archive check')).toMatch(/^0: /)
  await lose(fixture, 0)
  await putBack()
  await fixture.eventually(() => fixture.read(), ['a', 'b', 'x-later'])
  expect(await cli(fixture, 'archive check')).toMatch(/^1: .*erased: t \[0\] offsets 0 to 1: .*--erase/s)
  expect(await objectsWithMarker(fixture.store, MARKER)).toBe(1)
  expect(await cli(fixture, 'archive check --erase')).toMatch(/^0: erased the records in 1 object again/)
  expect(await objectsWithMarker(fixture.store, MARKER)).toBe(0)
  expect(await cli(fixture, 'archive check --full')).toMatch(/^0: /)
  await fixture.eventually(() => fixture.read(), ['a', 'b', 'x-later'])
})

describe('archive check', () => {
  /** Erases the key `x` from the first object, and then puts back what `change` makes of its previous version. */
  async function eraseAndPutBack(fixture: ArchiveFixture, change = (bytes: Buffer) => bytes) {
    const { store } = fixture
    const key = (await store.recordKeys())[0]!
    const previous = await store.direct.get(key, 0, 10_000)
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    await store.take(key)
    await store.direct.put(key, change(previous))
    return key
  }

  it('requests no version of an intact object', async () => {
    const fixture = await startWith(['a', MARKER])
    await eraseAndPutBack(fixture)
    const versionOf = vi.spyOn(fixture.store, 'versionOf')
    expect(await cli(fixture, 'archive check')).toMatch(/^1: erased: /)
    expect(versionOf).not.toHaveBeenCalled()
  })

  it('finds erased records in an object that another request replaces during the check', async () => {
    const fixture = await startWith(['a', 'b', MARKER])
    const { store } = fixture
    const key = await eraseAndPutBack(fixture)
    const before = await store.direct.get(key, 0, 10_000)
    await untilErased(fixture, await requestErasure(fixture, ['b']))
    const after = await store.take(key)
    await store.direct.put(key, before)
    const get = store.get.bind(store)
    store.get = async (name, position, ...rest) => {
      if (name === key && position > 0) await store.take(key).then(() => store.direct.put(key, after))
      return get(name, position, ...rest)
    }
    expect(await cli(fixture, 'archive check')).toMatch(/^1: erased: t \[0\] offsets 0 to 2: /)
  })

  it.each(['', ' --erase', ' --full'])(
    '%s reports a corrupt object that can have erased records',
    async (option) => {
      const fixture = await startWith([MARKER, 'a'])
      await eraseAndPutBack(fixture, (bytes) => bytes.fill(255, bytes.length - 1))
      expect(await objectsWithMarker(fixture.store, MARKER)).toBe(1)
      expect(await cli(fixture, `archive check${option}`)).toMatch(/^1: corrupt: t \[0\].*: 1 damaged range/s)
    },
  )

  it('finds the discarded records that a request has erased after the end of tiering', async () => {
    const fixture = await startWith(['a'])
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.archive('b', MARKER)
    const [key] = (await fixture.store.recordKeys()).slice(1)
    const previous = await fixture.store.take(key!)
    await rollBack(fixture, snapshot)
    await fixture.alter({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
    await fixture.store.direct.put(key!, previous)
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    expect(await objectsWithMarker(fixture.store, MARKER)).toBe(0)
    await lose(fixture, 1)
    await fixture.store.direct.put(key!, previous)
    expect(await cli(fixture, 'archive check')).toMatch(/^1: erased: t \[0\] offsets 1 to 2: /)
  })
})

describe('an object of a discarded history that the leader has not listed', () => {
  /** Rolls back while the last object is missing. With `isOvertaken`, the new log is longer than the old one. */
  async function rollBackWithoutObject(isOvertaken: boolean) {
    const fixture = await startWith(['a'])
    await fixture.alter({ 'segment.ms': '86400000' })
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.alter(TIERED)
    await fixture.archive('b', MARKER)
    const putBack = await lose(fixture, 1)
    await rollBack(fixture, snapshot)
    await fixture.eventually(() => fixture.read(), ['a'])
    const later = isOvertaken ? ['c', 'x-later', 'd'] : []
    return { fixture, putBack, later }
  }

  it('is erased if it was put back before the request', async () => {
    const { fixture, putBack } = await rollBackWithoutObject(false)
    await putBack()
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    expect([await objectsWithMarker(fixture.store, MARKER), await fixture.read()]).toEqual([0, ['a']])
  })

  it.each([false, true])(
    'is reported if it was put back afterwards (new records: %s)',
    async (isOvertaken) => {
      const { fixture, putBack, later } = await rollBackWithoutObject(isOvertaken)
      await untilErased(fixture, await requestErasure(fixture, ['x']))
      if (isOvertaken) await fixture.write(...later)
      await putBack()
      expect(await cli(fixture, 'archive check')).toMatch(/^1: erased: t \[0\] offsets 1 to 2: /)
      expect(await cli(fixture, 'archive check --erase')).toMatch(/^0: erased the records in 1 object again/)
      expect(await objectsWithMarker(fixture.store, MARKER)).toBe(0)
      expect(await fixture.read()).toEqual(['a', ...later])
    },
  )

  it.each(['deleted', 'no longer tiered'])('is reported if the topic is %s by then', async (change) => {
    const { fixture, putBack } = await rollBackWithoutObject(false)
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    if (change === 'deleted') await fixture.deleteTopic()
    else await fixture.alter({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
    await putBack()
    expect(await cli(fixture, 'archive check')).toMatch(/^1: erased: t \[0\] offsets 1 to 2: /)
    expect(await cli(fixture, 'archive check --erase')).toMatch(/^0: erased the records in 1 object again/)
    expect(await objectsWithMarker(fixture.store, MARKER)).toBe(0)
  })

  it('has no erased records for a consumer if it overwrites a new object', async () => {
    const { fixture, putBack } = await rollBackWithoutObject(false)
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    await fixture.alter(TIERED)
    await fixture.archive('c', 'd')
    await lose(fixture, 1)
    await putBack()
    await takeDiskSnapshot(fixture)
    await fixture.eventually(() => fixture.read(), ['a', 'b'])
    expect(await cli(fixture, 'archive check')).toMatch(/^1: erased: t \[0\] offsets 1 to 2: /)
  })
})

it('keeps the records after a request from a broker whose clock was ahead', async () => {
  const fixture = await startWith(['a', MARKER])
  const { environment } = fixture.cluster
  const wallMs = environment.wallMs.bind(environment)
  const clock = vi.spyOn(environment, 'wallMs').mockImplementation(() => wallMs() + 3_600_000)
  const id = await requestErasure(fixture, ['x'])
  clock.mockRestore()
  await fixture.archive('x-later')
  await untilErased(fixture, id)
  expect(await cli(fixture, 'archive check --erase')).toMatch(/^0: /)
  expect(await fixture.read()).toEqual(['a', 'x-later'])
})

describe('a discarded history', () => {
  it.each([
    ['the same folder', ['a']],
    ['a folder that the backup does not list', null],
  ])('is erased after a restore and an adoption, if the lost cluster wrote to %s', async (_, backedUp) => {
    const lost = await startWith(...(backedUp === null ? [] : [backedUp]))
    const backups = new MemoryBackups()
    await lost.cluster.done(backups.takeFrom(lost.running[0]!.broker))
    await lost.archive('b', MARKER)
    await lost.archive(MARKER)
    await lost.stop(lost.running[0]!)

    const restored = await ArchiveFixture.start(0, SETTINGS, lost.store)
    restored.cluster.environment.advance(120_000)
    const { broker } = await restored.join({}, await backups.restore())
    const id = await requestErasure(restored, ['x'])
    await untilBlocked(restored, id, /another cluster owns .*archive adopt/)
    expect(await objectsWithMarker(lost.store, MARKER)).toBe(2)
    expect(await cli(restored, `archive adopt --confirm=${broker.broker.clusterId}`)).toMatch(/^0: /)
    await untilErased(restored, id)
    expect([await objectsWithMarker(lost.store, MARKER), await restored.read()]).toEqual([0, backedUp ?? []])
  })

  it.each([
    ['continued a folder', TIERED],
    ['started a folder', {}],
  ])('is erased after a rollback, if the broker had %s', async (_, configs) => {
    const fixture = await ArchiveFixture.start(1, SETTINGS)
    await fixture.createTopic(configs)
    await (configs === TIERED ? fixture.archive('a') : fixture.write('a'))
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.alter(TIERED)
    await fixture.archive('b', MARKER)
    await fixture.archive(MARKER)
    await rollBack(fixture, snapshot)
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    expect([await objectsWithMarker(fixture.store, MARKER), await fixture.read()]).toEqual([0, ['a']])
  })
})

describe('a blocked request does not hold up another one on its partition', () => {
  it.each([
    ['x', 'unused'],
    ['unused', 'x'],
  ])('if another cluster owns the objects, with the keys %s and %s', async (...keys) => {
    const original = await startWith(['a'], [MARKER], ['b'])
    const backups = new MemoryBackups()
    await original.cluster.done(backups.takeFrom(original.running[0]!.broker))
    const fixture = await ArchiveFixture.start(0, SETTINGS, original.store)
    fixture.cluster.environment.advance(120_000)
    await fixture.join({}, await backups.restore())
    const ids = new Map<string, string>()
    for (const key of keys) ids.set(key, await requestErasure(fixture, [key]))
    await untilErased(fixture, ids.get('unused')!)
    await untilBlocked(fixture, ids.get('x')!, /another cluster owns/)
  })

  it('if only the later one covers a missing object', async () => {
    const fixture = await startWith(['a', MARKER])
    const { store } = fixture
    // Only a pass over the partition reads this object, so both requests wait for it.
    const [first] = await store.recordKeys()
    store.fault = (operation, key, send) => (key === first ? OUTAGE(operation, key, send) : send())
    const earlier = await requestErasure(fixture, ['x'])
    await fixture.archive('b')
    await fixture.archive('c')
    const putBack = await lose(fixture, 1)
    const later = await requestErasure(fixture, ['b'])
    store.fault = null
    await fixture.eventually(() => pendingCopies(fixture, earlier), [])
    await untilBlocked(fixture, later, /offsets 2 to 2/)
    expect(await objectsWithMarker(store, MARKER)).toBe(0)
    // The earlier request needs the object only to search it for copies that services have written.
    await putBack()
    for (const id of [earlier, later]) await untilErased(fixture, id)
  })
})
