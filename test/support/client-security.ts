import { Kafka, type KafkaConfig, logLevel } from 'kafkajs'
import { COMMAND_CONFIG, commandConfigOf } from '../../bin/command-config.ts'
import { systemEnvironment } from '../../src/base/environment.ts'
import type { ClientSecurity } from '../../src/client/client-security.ts'
import { FakeIo } from './fake-io.ts'

/**
 * The way in that `MILLRACE_COMMAND_CONFIG` names, as for commands, for clients of the long runs: no unit test has one. It is a file in
 * the words of librdkafka, so that its clients take it too.
 */
export function clientSecurity(): ClientSecurity {
  const io = new FakeIo(systemEnvironment)
  io.variables[COMMAND_CONFIG] = process.env[COMMAND_CONFIG]
  return commandConfigOf(io).security
}

/** By itself kafkajs gives a connection up after a second, which a handshake may take where all processors are busy. */
const HANDSHAKE_MS_MAX = 5_000

/** The client of kafkajs, which says nothing. */
export function openKafkajs(config: Pick<KafkaConfig, 'brokers' | 'retry' | 'requestTimeout'>): Kafka {
  const security = clientSecurity() as Pick<KafkaConfig, 'ssl' | 'sasl'>
  const patience = security.ssl === undefined ? {} : { connectionTimeout: HANDSHAKE_MS_MAX }
  return new Kafka({ ...config, ...security, ...patience, logLevel: logLevel.NOTHING })
}
