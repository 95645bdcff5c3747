import { fixtureDefaults } from '../../../test/support/fixtures/net-fixture.ts'

/** Reruns the connection tests with sockets that read through stream `data` events. */
fixtureDefaults.readsDirectly = false
await import('./connection.test.ts')
await import('./connection-frames.test.ts')
await import('./kafka-listener.isolated.test.ts')
await import('./hostile-input.test.ts')
