import { expect, onTestFinished, test, vi } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { timeZoneDataVersion, useTimeZoneData } from '../../../src/base/time-zone-data.ts'
import { BrokerHealth } from '../../../src/broker/cluster/broker-health.ts'
import { checkTimeZoneData } from '../../../src/cli/doctor/host-checks.ts'
import { runCli } from '../../../src/cli/program.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { runCliOnClock } from '../../support/clients/run-cli.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { tzifFile, writeZoneDirectory } from '../../support/fixtures/time-zone-files.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const zoneDirectory = (version: string) =>
  writeZoneDirectory(testDirectory(), { '+VERSION': version, 'Test/City': tzifFile('<+04>-4', 14_400) })

test('brokers use the configured data, report its version, and warn if it differs or is old', async () => {
  const cluster = await MemoryCluster.start(
    {
      'http.listener': '127.0.0.1:0',
      'time.zone.data.dir': zoneDirectory('9000a'),
    },
    3,
    [scheduler],
  )
  onTestFinished(() => cluster.stop())
  const { port, httpUrl } = cluster.members[0]!.broker
  const get = async (path: string) => (await cluster.done(fetch(`${httpUrl}/v1/${path}`))).json()
  const health = () => runCliOnClock(cluster, port, 'cluster health --wait 60s')
  expect((await health()).lines.slice(1)).toEqual(['time zone data: 9000a (brokers 1, 2, 3)'])
  expect(await get('cluster/health')).toMatchObject({
    time_zone_data: [1, 2, 3].map((broker) => ({ broker, version: '9000a' })),
  })
  expect(await get('cron/preview?pattern=0+9+*+*+*&zone=Test/City')).toMatchObject({
    times: Array(5).fill(expect.stringMatching(/T05:00:00.000Z$/)),
    local_times: Array(5).fill(expect.stringMatching(/T09:00:00\+04:00$/)),
  })

  useTimeZoneData({ version: '1990a', zones: new Map() })
  const { report } = BrokerHealth.prototype
  const spy = vi.spyOn(BrokerHealth.prototype, 'report')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: BrokerHealth, isVisible) {
    const { timeZoneData: _, ...ofPreviousRelease } = await report.call(this, isVisible)
    return ofPreviousRelease.isController
      ? ofPreviousRelease
      : { ...ofPreviousRelease, timeZoneData: '1990a' }
  })
  const { exitCode, out } = await health()
  expect(exitCode).toBe(0)
  expect(out).toContain('warning: brokers 1, 2, 3: the time zone data 1990a is old')
  expect(out).toMatch(/warning: the brokers differ in their time zone data: .*unknown \(broker \d\)/)
})

test('a wrong directory stops the start', async () => {
  await expect(MemoryCluster.start({ 'time.zone.data.dir': testDirectory() }, 1)).rejects.toThrow(
    /time.zone.data.dir: cannot read .*tzdata.zi/,
  )
})

test('doctor shows the version, and reports old, ignored and missing data', () => {
  const version = timeZoneDataVersion()
  const oldMs = Date.UTC(Number.parseInt(version, 10) + 2, 0)
  expect(checkTimeZoneData(null, oldMs - 1)).toMatchObject({ status: 'ok', message: version })
  expect(checkTimeZoneData(null, oldMs)).toMatchObject({
    status: 'warn',
    message: expect.stringContaining('is old'),
  })
  expect(checkTimeZoneData(testDirectory(), 0).status).toBe('fail')
  expect(checkTimeZoneData(zoneDirectory('2025b'), 0).status).toBe('warn')
  expect(checkTimeZoneData(zoneDirectory('9000a'), oldMs)).toMatchObject({ status: 'ok', message: '9000a' })
})

test('the CLI uses the data that its environment names', async () => {
  const io = new FakeIo(new ManualEnvironment())
  io.variables['MILLRACE_TIME_ZONE_DATA_DIR'] = zoneDirectory('9000a')
  expect(await runCli(['schedule', 'preview', '0 9 * * *', '--zone', 'Test/City'], io)).toBe(0)
  expect(io.outText).toContain('09:00:00 +04:00')
  io.variables['MILLRACE_TIME_ZONE_DATA_DIR'] = `${testDirectory()}/missing`
  expect(await runCli(['schedule', 'preview', '@daily'], io)).toBe(2)
})
