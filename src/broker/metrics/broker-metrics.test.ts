import { expect, it, vi } from 'vitest'
import { settled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { BrokerMetrics } from './broker-metrics.ts'
import { gauge, gaugeBy } from './metric-family.ts'

it('escapes help texts and label values, and writes values that are not finite', async () => {
  const metrics = new BrokerMetrics(new ManualEnvironment())
  metrics.add([
    gaugeBy(['group', 'id'], 'a', 'One\n"two" \\.', () => [['x"} 1\n\\', 7, Number.POSITIVE_INFINITY]]),
    gauge('b', 'Help.', () => Number.NaN),
  ])
  expect((await metrics.scrape()).text).toBe(String.raw`# HELP a One\n"two" \\.
# TYPE a gauge
a{group="x\"} 1\n\\",id="7"} +Inf

# HELP b Help.
# TYPE b gauge
b NaN
`)
})

it('responds while a source hangs, and does not call that source again', async () => {
  const environment = new ManualEnvironment()
  const metrics = new BrokerMetrics(environment)
  const prepare = vi.fn(() => new Promise<void>(() => {}))
  metrics.add({ prepare, families: [gauge('stalled', 'Help.', () => 1)] })
  for (let count = 0; count < 2; count++) {
    const scrape = metrics.scrape()
    environment.advance(3_000)
    expect((await scrape).text).toContain('stalled 1')
  }
  expect(prepare).toHaveBeenCalledOnce()
})

it('lets other work run between slow families', async () => {
  const environment = new ManualEnvironment()
  const metrics = new BrokerMetrics(environment)
  const read = vi.fn(() => {
    environment.advance(10)
    return 1
  })
  metrics.add([gauge('a', 'Help.', read), gauge('b', 'Help.', read)])
  let text = ''
  void metrics.scrape().then((response) => (text = response.text))
  await settled()
  expect(read).toHaveBeenCalledOnce()
  await until(() => text !== '', { environment })
  expect(text).toMatch(/^a 1$.*^b 1$/ms)
})
