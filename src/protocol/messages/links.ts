/**
 * Schemas of the private APIs with which a link queries a Millrace source (ADR 110). Apache Kafka does not have them.
 * A source advertises them only to links and to the CLI, and each needs `read` on `LINK_ACL_TOPIC`.
 */

import { array, bool, bytes, int8, int16, int32, int64, message, responseTo, string } from '../schema.ts'

const PRIVATE = { kind: 'request', versions: '0', flexible: '0+' } as const

const outcome = { errorCode: int16(), errorMessage: string({ nullable: true }) }

/** Identifies the sender's reports, together with its user. */
const reporter = { clusterId: string(), link: string() }

export const ListLinkErasuresRequest = message({
  ...PRIVATE,
  name: 'ListLinkErasures',
  key: 1000,
  fields: {
    ...reporter,
    // A topic's requests are omitted if `digest` is still current.
    topics: array().of({ name: string(), digest: string() }),
  },
})

export const ListLinkErasuresResponse = responseTo(ListLinkErasuresRequest, {
  ...outcome,
  // An invalid request can cover any topic, so the lists are then incomplete.
  hasInvalidRequests: bool(),
  // A standby has replaced this cluster, and gets all new records and requests.
  isReplaced: bool(),
  // In the order of the request. A full response omits the last topics, but never the first.
  topics: array().of({
    errorCode: int16(),
    digest: string(),
    // The requests that cover a topic with this name, also a deleted one.
    requests: array().of({
      id: string(),
      // The ID of a follow-up's original, or else `id`.
      originalId: string(),
      isComplete: bool(),
      // An index into `REPORT_STATES`.
      reportState: int8(),
    }),
  }),
})

export const DescribeLinkErasureRequest = message({
  ...PRIVATE,
  name: 'DescribeLinkErasure',
  key: 1001,
  fields: { id: string(), topics: array().of({ name: string(), topicId: string() }) },
})

export const DescribeLinkErasureResponse = responseTo(DescribeLinkErasureRequest, {
  ...outcome,
  createdMs: int64(),
  salt: bytes(),
  hashes: bytes(),
  // In the order of the request. `endOffsets` is empty if the topic with that ID did not exist at the time.
  topics: array().of({
    endOffsets: array().of(int64()),
    partitions: array({ nullable: true }).of({ offsets: array().of(int64()) }),
  }),
})

export const ReportLinkErasureRequest = message({
  ...PRIVATE,
  name: 'ReportLinkErasure',
  key: 1002,
  // `topic` is one of the request's topics that the sender may read.
  fields: { ...reporter, id: string(), topic: string(), isDone: bool() },
})

export const ReportLinkErasureResponse = responseTo(ReportLinkErasureRequest, outcome)

export const DescribeLinkRolesRequest = message({
  ...PRIVATE,
  name: 'DescribeLinkRoles',
  key: 1003,
  // The maximum number of roles and members in the response.
  fields: { elementsMax: int32() },
})

export const DescribeLinkRolesResponse = responseTo(DescribeLinkRolesRequest, {
  ...outcome,
  // The source's `allow.everyone.if.no.acl.found`.
  isAllowedIfNoAcl: bool(),
  // If set, a role that is not listed has no members. Otherwise, the largest roles did not fit.
  isComplete: bool(),
  roles: array().of({ name: string(), members: array().of(string()) }),
})
