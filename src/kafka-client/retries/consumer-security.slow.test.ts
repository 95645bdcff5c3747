import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { startSecureBroker } from '../../../test/support/brokers/secure-broker.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { deferred } from '../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { createTopic } from '../admin/topic-admin.ts'
import { Cluster } from '../cluster.ts'
import { Producer } from '../produce/producer.ts'
import { Consumer, type ConsumerOptions } from './consumer.ts'

it('consumes over TLS with SASL, and rejects a wrong password or an untrusted broker', async () => {
  const directory = testDirectory()
  const broker = await startSecureBroker(directory, { 'group.initial.rebalance.delay.ms': '0' })
  onTestFinished(() => broker.stop())
  const read = (name: string) => readFileSync(join(directory, name), 'utf8')
  const password = /^sasl.password=(.*)$/m.exec(read('kcat.conf'))![1]!
  const sasl = { mechanism: 'scram-sha-512', username: 'admin', password } as const
  const ssl = { ca: read('ca.pem') }
  const bootstrap = [{ host: 'localhost', port: broker.port }]
  const cluster = await Cluster.open({ bootstrap, environment: systemEnvironment, ssl, sasl })
  onTestFinished(() => cluster.close())
  await createTopic(cluster, { name: 'orders' })
  await new Producer(cluster, {}).send('orders', { value: Buffer.from('tea') })

  const received = deferred<string>()
  const options: ConsumerOptions = {
    brokers: `localhost:${broker.port}`,
    group: 'billing',
    topics: ['orders'],
    handler: ({ value }) => received.resolve(String(value)),
    ssl,
    sasl,
  }
  const consumer = await Consumer.start(options)
  onTestFinished(() => consumer.close())
  expect(await received.promise).toBe('tea')
  await expect(Consumer.start({ ...options, ssl: true })).rejects.toThrow('certificate')
  await expect(Consumer.start({ ...options, sasl: { ...sasl, password: 'wrong' } })).rejects.toThrow(
    'wrong user name or password',
  )
})
