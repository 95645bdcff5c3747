import { Kafka, type KafkaConfig, logLevel } from 'kafkajs'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { COMMAND_CONFIG_ENV, loadCommandConfig } from '../../../src/cli/common/connection/command-config.ts'
import type { ClientSecurity } from '../../../src/kafka-client/connection/client-security.ts'
import { FakeIo } from '../fakes/fake-cli-io.ts'

/**
 * Reads TLS and SASL settings from the file at `MILLRACE_COMMAND_CONFIG`, as the CLI does. Only long-running
 * harnesses set it. The file uses librdkafka property names, so librdkafka clients can share it.
 */
export function clientSecurity(): ClientSecurity {
  const io = new FakeIo(systemEnvironment)
  io.variables[COMMAND_CONFIG_ENV] = process.env[COMMAND_CONFIG_ENV]
  return loadCommandConfig(io).security
}

/**
 * The kafkajs connection timeout with TLS. The default of 1 s is too short for a handshake if all CPUs are
 * busy.
 */
const HANDSHAKE_MS_MAX = 5_000

/** Creates a kafkajs client with logging turned off. */
export function openKafkajs(config: Pick<KafkaConfig, 'brokers' | 'retry' | 'requestTimeout'>): Kafka {
  const security = clientSecurity() as Pick<KafkaConfig, 'ssl' | 'sasl'>
  const timeouts = security.ssl === undefined ? {} : { connectionTimeout: HANDSHAKE_MS_MAX }
  return new Kafka({ ...config, ...security, ...timeouts, logLevel: logLevel.NOTHING })
}
