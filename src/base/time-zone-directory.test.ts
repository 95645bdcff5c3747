import { expect, it } from 'vitest'
import { tzifFile, writeZoneDirectory } from '../../test/support/fixtures/time-zone-files.ts'
import { testDirectory } from '../../test/support/runtime/test-directory.ts'
import { formatLocalTime, TimeZone } from './time-zone.ts'
import { shippedTimeZones, timeZoneDataVersion } from './time-zone-data.ts'
import { useTimeZoneDirectory } from './time-zone-directory.ts'

const use = (files: Record<string, string | Buffer>) =>
  useTimeZoneDirectory(writeZoneDirectory(testDirectory(), files))
const offsetOf = (zone: string, time: string) =>
  formatLocalTime(new TimeZone(zone), Date.parse(time)).slice(-6)
const NEWER = { 'tzdata.zi': '# version 9000a\n' }
const FIXED = tzifFile('<+04>-4', 14_400)

it('reads the transitions of a file, and continues them with its rule', () => {
  const file = tzifFile('CET-1CEST,M3.5.0,M10.5.0/3', 0, [['2010-01-01T00:00Z', 3_600]])
  expect(use({ ...NEWER, 'Test/City': file, 'right/Test/City': 'ignored', SECURITY: 'ignored' })).toBeNull()
  expect(timeZoneDataVersion()).toBe('9000a')
  const times = ['2009-07-01', '2010-01-01', '2199-03-31T00:59:59Z', '2199-03-31T01:00Z', '2199-10-27T01:00Z']
  expect(times.map((time) => offsetOf('test/CITY', time))).toEqual([
    '+00:00',
    '+01:00',
    '+01:00',
    '+02:00',
    '+01:00',
  ])
})

it.each([
  ['IST-1GMT0,M10.5.0,M3.5.0/1', '2030-03-31T01:00Z', '+00:00', '+01:00'],
  ['<-02>2<-01>,M3.5.0/-1,M10.5.0/0', '2030-03-31T01:00Z', '-02:00', '-01:00'],
  ['<+1030>-10:30<+11>-11,M10.1.0,M4.1.0', '2030-04-06T15:00Z', '+11:00', '+10:30'],
  ['EET-2EEST,M3.4.4/50,M10.4.4/50', '2030-03-30T00:00Z', '+02:00', '+03:00'],
  ['AAA0BBB,J60/0,300', '2032-03-01T00:00Z', '+00:00', '+01:00'],
  ['XXX3EDT4,0/0,J365/23', '2030-01-01T03:00Z', '-04:00', '-04:00'],
])('applies the rule %s at %s', (rule, time, before, after) => {
  use({ ...NEWER, City: tzifFile(rule, 0) })
  const earlier = new Date(Date.parse(time) - 1_000).toISOString()
  expect([offsetOf('City', earlier), offsetOf('City', time)]).toEqual([before, after])
})

it('resolves the aliases and zones that the directory lacks', () => {
  use({ '+VERSION': '9000a\n', 'America/Los_Angeles': FIXED })
  const offsets = ['US/Pacific', 'PST', 'Asia/Tokyo'].map((zone) => offsetOf(zone, '2027-01-01'))
  expect(offsets).toEqual(['+04:00', '+04:00', '+09:00'])
})

it('uses the shipped data if it is newer', () => {
  expect(use({ '+VERSION': '2025b', 'Asia/Tokyo': FIXED })).toMatch(/has the older 2025b$/)
  expect([timeZoneDataVersion(), offsetOf('Asia/Tokyo', '2027-01-01')]).toEqual([
    shippedTimeZones().version,
    '+09:00',
  ])
})

it.each([
  [{ City: FIXED }, /tzdata.zi: ENOENT/],
  [{ 'tzdata.zi': '# version unknown', City: FIXED }, /does not start with a version/],
  [NEWER, /has no zones/],
  [{ ...NEWER, City: '' }, /City: no TZif header/],
  [{ ...NEWER, City: FIXED.subarray(0, 100) }, /City: it is truncated/],
  [{ ...NEWER, City: FIXED.subarray(0, -1) }, /City: it has invalid transitions/],
  [{ ...NEWER, City: tzifFile('', 1e6) }, /City: it has invalid transitions/],
])('rejects a wrong or damaged directory (%#)', (files, error) => {
  expect(() => use(files)).toThrow(error)
})
