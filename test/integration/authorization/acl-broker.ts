import { MemoryBroker } from '../../support/brokers/memory-broker.ts'

const USERS = ['admin', 'bob'].map((name) => `user_${name}="${name}-secret"`).join(' ')

/**
 * Starts a broker with an authorizer and two users for `connectAs`: the super user admin, and bob, who needs
 * ACLs.
 */
export function startAclBroker(settings: Readonly<Record<string, string>> = {}): Promise<MemoryBroker> {
  return MemoryBroker.start({
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config': `org.apache.kafka.common.security.plain.PlainLoginModule required ${USERS};`,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
    ...settings,
  })
}
