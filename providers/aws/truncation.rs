//! Rejects incomplete responses before the SDK parses them.
//!
//! The SDK's XML parser accepts a document that ends too early (in `aws-smithy-xml` 0.64,
//! `Document` does not check for completeness). So this module refuses any response that does not
//! end with its closing tag.

use aws_sdk_ec2::config::interceptors::AfterDeserializationInterceptorContextRef;
use aws_sdk_ec2::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_ec2::error::BoxError;
use aws_smithy_runtime_api::client::interceptors::dyn_dispatch_hint;

/// An incomplete response.
#[derive(Debug, thiserror::Error)]
#[error("the response was cut short")]
struct Truncated;

/// An SDK interceptor that rejects a successful response as truncated unless it ends with the given
/// closing XML tag.
#[derive(Debug)]
pub(super) struct EndsWith(pub(super) &'static str);

#[dyn_dispatch_hint]
impl Intercept for EndsWith {
    fn name(&self) -> &'static str {
        "EndsWith"
    }

    fn read_after_deserialization(
        &self,
        context: &AfterDeserializationInterceptorContextRef<'_>,
        _components: &RuntimeComponents,
        _config: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        let body = context.response().body().bytes().unwrap_or_default();
        let is_good = context.output_or_error().is_ok();
        if is_good && !body.trim_ascii_end().ends_with(self.0.as_bytes()) {
            return Err(Truncated.into());
        }
        Ok(())
    }
}
