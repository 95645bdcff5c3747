import { expect, it, onTestFinished } from 'vitest'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import { AdminApi } from '../../../test/support/fixtures/admin-api.ts'

it('a change for all brokers names the brokers that keep an override', async () => {
  const api = await AdminApi.start({ brokerCount: 3 })
  onTestFinished(() => api.stop())
  const cli = (args: string) => runCli(api.brokers[0]!.port, `config ${args}`)
  const setAll = 'set broker all message.max.bytes=2000000'
  expect((await cli(setAll)).notes).toEqual(['changed all brokers: message.max.bytes=2000000'])
  await cli('set broker 2 message.max.bytes=3000000')
  const warning = expect.stringContaining('broker 2 keeps its override message.max.bytes=3000000')
  await expect.poll(async () => (await cli(setAll)).notes.slice(1)).toEqual([warning])
  expect(JSON.parse((await cli(`${setAll} --json`)).out)).toMatchObject({ warnings: [warning] })
  const { body } = await api.call('POST', '/v1/configs/broker/all', { unset: ['message.max.bytes'] })
  expect(body).toEqual({ changed: ['message.max.bytes'], warnings: [warning] })
})
