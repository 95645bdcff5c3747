import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { CounterFixture, mergeOf } from '../../../../../test/support/fixtures/counter-fixture.ts'
import type { CounterEvent } from '../counter-event.ts'
import { CounterMachine } from '../counter-machine.ts'

const DAY_S = 86_400
const START_S = 20_000 * DAY_S

class MachineFixture extends CounterFixture {
  override nowS = START_S

  add(name: string, by = 1): void {
    this.change({ kind: 'add', name, by })
  }

  /** Advances the clock and runs the scan for expired counters. */
  advance(seconds: number): void {
    this.nowS += seconds
    this.execute({ kind: 'expire', namespace: 'web' })
  }

  read(name: string, machine = this.machine) {
    const query = { namespace: 'web', name, source: null, windowS: 4 * DAY_S }
    const { value, window } = machine.query(query, fakeServiceContext(this.nowS * 1_000))
    return [value, window?.sum, window?.sinceS]
  }
}

describe('namespace TTL', () => {
  it('expires only counters that were idle for the whole TTL', () => {
    const fixture = new MachineFixture()
    fixture.add('old')
    fixture.configure({ ttl: '10m' })
    fixture.add('new')
    for (let minute = 0; minute < 10; minute++) {
      fixture.advance(60)
      expect([fixture.read('old')[0], fixture.read('new')[0]]).toEqual([1, minute + 1])
      fixture.add('new')
    }
    fixture.advance(60)
    expect([fixture.read('old')[0], fixture.read('new')[0]]).toEqual([null, 11])
    fixture.advance(660)
    expect(fixture.read('new')[0]).toBe(null)
  })

  it('scans soon after startup, and does not postpone the scan if the same TTL is set again', () => {
    const fixture = new MachineFixture()
    const configure = () =>
      fixture.machine.decide(
        { kind: 'configure', namespace: 'web', config: { ttl: '366d' } },
        0,
        fakeServiceContext(),
      )
    expect(configure().timers).toMatchObject([{ delayMs: (366 * DAY_S * 1_000) / 16 }])
    fixture.configure({ ttl: '366d' })
    expect(configure().timers).toEqual([])
    expect(fixture.machine.resume().timers).toMatchObject([{ delayMs: 60_000 }])
  })

  it('keeps a counter whose distinct count is still being updated', () => {
    const fixture = new MachineFixture()
    fixture.configure({ ttl: '10m' })
    for (let minute = 0; minute < 30; minute++) {
      fixture.change({ kind: 'sketch-update', name: 'seen', sketch: 'uniques', key: minute, by: 1 })
      fixture.advance(60)
    }
    expect(fixture.read('seen')[0]).toBe(0)
  })

  it('expires a counter that receives only unchanged parts from another cluster', () => {
    const fixture = new MachineFixture()
    fixture.configure({ ttl: '10m' })
    const merge = (up: number) => fixture.change(mergeOf('fans', 'berlin', { epoch: 1, up, down: 0 }))
    for (let minute = 0; minute < 11; minute++) {
      merge(5)
      expect(fixture.read('fans')[0]).toBe(5)
      fixture.advance(60)
    }
    expect(fixture.read('fans')[0]).toBe(null)
    merge(6)
    expect(fixture.read('fans')[0]).toBe(6)
  })

  it('gives every counter the full duration of a changed TTL', () => {
    const fixture = new MachineFixture()
    fixture.configure({ ttl: '30d' })
    fixture.add('home')
    fixture.nowS += 20 * DAY_S
    fixture.configure({ ttl: '1d' })
    fixture.advance(DAY_S)
    expect(fixture.read('home')[0]).toBe(1)
    fixture.advance(DAY_S)
    expect(fixture.read('home')[0]).toBe(null)
  })
})

describe('namespace windows', () => {
  it("tracks sums from each counter's first increment, aligned to days in the configured time zone", () => {
    const fixture = new MachineFixture()
    fixture.add('old', 5)
    fixture.configure({ windows: true, zone: 'Asia/Tokyo' })
    fixture.nowS += 60
    fixture.add('old')
    fixture.add('new', 7)
    const tokyoS = START_S - 4 * DAY_S - 9 * 3_600
    expect([fixture.read('old'), fixture.read('new')]).toEqual([
      [6, 1, START_S + 60],
      [7, 7, tokyoS],
    ])
  })

  it('reports recent increments after the clock is set back', () => {
    const fixture = new MachineFixture()
    fixture.configure({ windows: true, zone: 'Asia/Tokyo' })
    fixture.add('home', 5)
    fixture.nowS -= 300 * DAY_S
    const recentSums = () => {
      const query = { namespace: 'web', name: 'home', source: null }
      return [60, 3_600, 86_400, 30 * DAY_S].map(
        (durationS) =>
          fixture.machine.query({ ...query, windowS: durationS }, fakeServiceContext(fixture.nowS * 1_000))
            .window!.sum,
      )
    }
    fixture.add('home')
    fixture.nowS += 100
    fixture.add('home', 2)
    expect(recentSums()).toEqual([2, 8, 8, 8])
    fixture.nowS += 2 * DAY_S
    expect(recentSums()).toEqual([0, 0, 0, 8])
  })

  it('resets the sums of a counter that is deleted and recreated in one decision', () => {
    const fixture = new MachineFixture()
    fixture.configure({ windows: true })
    fixture.add('home', 5)
    fixture.change(
      { kind: 'add', name: 'home', by: 1 },
      { kind: 'delete', name: 'home' },
      { kind: 'add', name: 'home', by: 2 },
    )
    expect(fixture.read('home').slice(0, 2)).toEqual([2, 2])
  })
})

const expired = (machine: CounterMachine, atS: number) =>
  machine
    .decide({ kind: 'expire', namespace: 'web' }, 0, fakeServiceContext(atS * 1_000))
    .events.map((event) => (event as { name: string }).name)
    .toSorted()

it('restores the same settings from a checkpoint taken at any point', () => {
  const fixture = new MachineFixture()
  fixture.configure({ windows: true, ttl: '1h' })
  fixture.add('a')
  fixture.nowS += 1_000
  fixture.configure({ ttl: '1h', windows: true, zone: 'Asia/Tokyo' })
  fixture.add('b')
  fixture.add('a')
  fixture.nowS -= 500
  fixture.add('b')
  fixture.configure(null)
  fixture.change({ kind: 'delete', name: 'a' })
  fixture.configure({ ttl: '2h' })
  fixture.add('b')
  fixture.change({ kind: 'reset', name: 'b' })
  fixture.add('a')
  expectCheckpointEquivalence<CounterEvent, CounterMachine>(
    () => new CounterMachine(),
    fixture.events,
    (machine) => [
      fixture.read('a', machine),
      fixture.read('b', machine),
      machine.decide({ kind: 'settings', namespace: 'web' }, 0, fakeServiceContext()),
      machine.decide({ kind: 'configure', namespace: 'other', config: null }, 0, fakeServiceContext()),
      expired(machine, fixture.nowS + 8_000),
      machine.resume(),
    ],
  )
})

it('ignores a stored setting that this release does not have', () => {
  const fixture = new MachineFixture()
  const stored = { ttl: '1h', unknown: '1d' }
  fixture.configure(stored)
  const reply = fixture.execute({ kind: 'settings', namespace: 'web' })
  expect(reply).toHaveProperty('settings.before.config', { ttl: '1h' })
})
