import { expect, it } from 'vitest'
import { reservationsWith } from '../../../test/support/memory-limits.ts'
import { Namespace } from './namespace.ts'
import { HeldSettings } from './settings/settings.ts'
import { TimeSums } from './time-sums.ts'
import { TimedChanges, Zones } from './timed-changes.ts'

/** Adds to a counter that has sums by time and to one that has none yet, where so much memory is left. */
function addedWith(freeBytes: number, growthBytes = 0): readonly string[] {
  const namespace = new Namespace()
  namespace.settings = new HeldSettings({ windows: true }, { revision: 1, ttlSinceS: 0, historyRevision: 0 })
  namespace.timeSums.set('known', new TimeSums([0]))
  const changes = new TimedChanges(new Zones(), 0, reservationsWith(freeBytes, growthBytes))
  for (const name of ['known', 'new']) changes.add('web', namespace, name, 1, 0, false)
  return [...changes.events()].map((event) =>
    event.kind === 'added' ? `added ${event.additions.length}` : event.kind,
  )
}

it('sums by time begin while there is room, and those that there are go on for longer', () => {
  expect(addedWith(10_000)).toEqual(['timed', 'added 2'])
  expect(addedWith(0, 10_000)).toEqual(['added 1'])
  expect(addedWith(0)).toEqual(['untimed'])
})
