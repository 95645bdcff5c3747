/** The topic name of the metadata log. The metadata image does not list this topic. */
export const METADATA_TOPIC = '__millrace_metadata'
