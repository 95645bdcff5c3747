import { expect, it } from 'vitest'
import { reservationsWith } from '../../../../../test/support/fakes/service-memory-budget.ts'
import { NamespaceState } from '../namespace-state.ts'
import { activateSettings } from '../settings/namespace-settings.ts'
import { CalendarCache, WindowChanges } from './window-changes.ts'
import { WindowSums } from './window-sums.ts'

/**
 * Increments one counter with windowed sums and one without, given the available memory. Returns a summary of
 * the events.
 */
function eventsWithMemory(freeBytes: number, growthBytes = 0): readonly string[] {
  const namespace = new NamespaceState('web')
  namespace.settings = activateSettings({
    config: { windows: true },
    revision: 1,
    ttlSinceS: 0,
  })
  namespace.windowSums.set('known', new WindowSums([0]))
  const changes = new WindowChanges(new CalendarCache(), 0, reservationsWith(freeBytes, growthBytes))
  for (const name of ['known', 'new']) changes.add(namespace, name, 1, 0, false)
  return [...changes.events()].map((event) =>
    event.kind === 'window-increments' ? `added ${event.increments.length}` : event.kind,
  )
}

it('stops creating windowed sums before it drops existing ones when memory is low', () => {
  expect(eventsWithMemory(10_000)).toEqual(['window-sums', 'added 2'])
  expect(eventsWithMemory(0, 10_000)).toEqual(['added 1'])
  expect(eventsWithMemory(0)).toEqual(['windows-dropped'])
})
