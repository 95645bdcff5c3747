import { parseProperties } from '../../broker/options/properties.ts'
import { formatAddress } from '../../kafka-client/connection/address.ts'
import { parseJaasOptions } from '../../model/security/jaas-options.ts'
import type { Io } from '../common/io/io.ts'
import { renderClientConfigFiles } from './client-config-files.ts'
import type { SecretFiles } from './secret-files.ts'
import { ADMIN_USER, type BrokerAddresses, clientSettings } from './secure-broker-config.ts'

/** Returns the admin's password, or null if `client.properties` is gone. No other file has the password. */
export function readAdminPassword(files: SecretFiles): string | null {
  const login = parseProperties(files.read('client.properties') ?? '').get('sasl.jaas.config') ?? ''
  return parseJaasOptions(login).get('password') ?? null
}

/**
 * Creates the admin's missing client config files. Updates the addresses in those that the operator has not edited.
 * @param before the brokers and the directory for which the existing files were generated, or null if that is unknown
 */
export function writeAdminFiles(
  io: Io,
  files: SecretFiles,
  password: string,
  before: { readonly addresses: readonly BrokerAddresses[]; readonly directory: string } | null,
  after: readonly BrokerAddresses[],
): void {
  const login = {
    user: ADMIN_USER,
    password,
    directory: files.directory,
    authority: files.read('ca.pem') ?? '',
  }
  // The files name their directory, so those in a copy would otherwise look edited, and keep the old addresses.
  const previous = renderClientConfigFiles(
    clientSettings(before?.addresses ?? after, { ...login, directory: before?.directory ?? files.directory }),
  )
  const addresses = after.map(({ kafka }) => formatAddress(kafka)).join(',')
  for (const [name, text] of renderClientConfigFiles(clientSettings(after, login))) {
    const current = files.read(name)
    if (current === null || current === previous.get(name)) files.update(name, text)
    else if (text !== previous.get(name))
      io.log(`kept the edited file ${name}; update its addresses for the brokers ${addresses}`)
  }
}
