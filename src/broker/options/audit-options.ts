import { boolean, int, long, millraceOnly } from '../../base/options.ts'

/** The broker options for the audit log. */
export const auditOptions = millraceOnly({
  'audit.enable': boolean(
    'true',
    'Writes an audit log to the topic `__audit`. Applies only when authentication or an authorizer is enabled.',
  ),
  'audit.retention.bytes': long(
    '1073741824',
    'The retention.bytes that the `__audit` topic is created with. -1 means no limit.',
    { min: -1 },
  ),
  'audit.retention.ms': long(
    '7776000000',
    'The retention.ms that the `__audit` topic is created with. -1 means no limit.',
    { min: -1 },
  ),
  'audit.sample.every': int(
    '1000',
    'The audit log records one of every N allowed reads and writes; 0 records none. Changes and denied requests are always recorded.',
    { min: 0 },
  ),
})
