import { CLI_CLIENT_ID, LINK_CLIENT_ID_PREFIX } from '../../../model/broker/link.ts'
import { ADMIN_API_CLIENT_ID } from '../../../model/broker/redrive.ts'
import { PRIVATE_APIS } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { defaultApiVersionsResponse } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { advertisedFeaturesOf } from './features.ts'
import type { AdminPorts } from './handler-dependencies.ts'

const SOFTWARE_PATTERN = /^[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?$/
const SOFTWARE_LENGTH_MAX = 1000

const SOFTWARE_CHECKED_SINCE = 3

/**
 * Handles ApiVersions: advertises exactly the APIs that the broker serves (A13), and the features that they
 * support. Requests with an unknown version never reach this handler (A2). Only links get the private APIs.
 *
 * Versions:
 * - 3: the client sends its software name and version, and is rejected if either is malformed (A11).
 * - 4: the supported features include those with a minimum level of 0 (A3).
 */
export function apiVersionsHandler({
  advertisedApis,
  metadata,
}: Pick<AdminPorts, 'advertisedApis' | 'metadata'>): Handler<'ApiVersions'> {
  return (request, context) => {
    const response = defaultApiVersionsResponse()
    if (context.apiVersion >= SOFTWARE_CHECKED_SINCE) {
      const { clientSoftwareName: name, clientSoftwareVersion: version } = request
      if (!isValidSoftwareField(name) || !isValidSoftwareField(version))
        return { ...response, errorCode: ERROR_CODES.INVALID_REQUEST }
      context.connection.clientSoftwareName = name
      context.connection.clientSoftwareVersion = version
    }
    // Every version has the client ID, also version 0, to which a link falls back after a lost connection.
    const isLink = context.clientId?.startsWith(LINK_CLIENT_ID_PREFIX) === true
    const isOwnClient =
      isLink || context.clientId === CLI_CLIENT_ID || context.clientId === ADMIN_API_CLIENT_ID
    const apis = isOwnClient ? [...advertisedApis(), ...PRIVATE_APIS] : advertisedApis()
    return {
      ...response,
      ...advertisedFeaturesOf(apis, context.apiVersion, metadata.image),
      apiKeys: apis.map((api) => ({ ...api })),
    }
  }
}

function isValidSoftwareField(text: string): boolean {
  return text.length <= SOFTWARE_LENGTH_MAX && SOFTWARE_PATTERN.test(text)
}
