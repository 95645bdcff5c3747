import { LINK_ACL_TOPIC } from '../../../model/broker/link.ts'
import type { ApiName } from '../../../protocol/api.ts'
import {
  chainChecks,
  type RequestChecks,
  requireClusterPermission,
  requirePermission,
  TOPIC,
} from './request-check.ts'

const requireLinkPermission = <A extends ApiName>() => requirePermission<A>(TOPIC.read, () => LINK_ACL_TOPIC)

/** The authorization checks for the private APIs of links. The erasure handlers also check `read` on each topic. */
export const LINK_CHECKS = {
  ListLinkErasures: requireLinkPermission(),
  DescribeLinkErasure: requireLinkPermission(),
  ReportLinkErasure: requireLinkPermission(),
  DescribeLinkRoles: chainChecks(requireLinkPermission(), requireClusterPermission('describe')),
} satisfies RequestChecks
