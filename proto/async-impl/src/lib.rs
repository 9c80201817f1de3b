//! An attribute that implements an `#[async_trait]` trait, and is quicker to compile.
//!
//! To box a future, the compiler proves that every type inside it is `Send`. It normally caches
//! those proofs, but not in a function with a bound such as `'a: 'b`, and `#[async_trait]` puts such
//! bounds on every method. Each method then repeats the proofs for the whole shard or service, once
//! for each nested future. In a crate with deep futures, that is half of the compile time.
//!
//! [`macro@async_impl`] boxes each future in a private method without bounds, which the trait's
//! method calls. The trait, its callers and the number of allocations stay the same.

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::{
    Error, FnArg, Ident, ImplItem, ImplItemFn, ItemImpl, Lifetime, Receiver, ReceiverKind,
    ReturnType, Signature, Type, TypeReference, parse_macro_input, parse_quote,
    visit_mut::{self, VisitMut},
};

/// Replaces `#[async_trait]` on an `impl Trait for Type` block.
///
/// The type must belong to the calling crate. Each `async fn` must borrow `self`, and have neither
/// generic parameters nor named lifetimes.
#[proc_macro_attribute]
pub fn async_impl(options: TokenStream, item: TokenStream) -> TokenStream {
    parse_macro_input!(options as syn::parse::Nothing);
    let block = parse_macro_input!(item as ItemImpl);
    expand(block).unwrap_or_else(|error| error.into_compile_error().into())
}

fn expand(mut block: ItemImpl) -> syn::Result<TokenStream> {
    let path = block.trait_.as_ref().map(|(path, _)| path);
    let Some(implemented) = path.and_then(|path| path.segments.last()) else {
        let message = "expected `impl Trait for Type`";
        return Err(Error::new_spanned(block.self_ty, message));
    };
    // Two traits of one type can have methods of the same name.
    let suffix = implemented.ident.to_string().to_lowercase();

    let mut boxing_methods = Vec::new();
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.sig.asyncness.is_some()
        {
            let name = format_ident!("{}_of_{suffix}", method.sig.ident);
            boxing_methods.push(boxing_method(method, &name)?);
            *method = delegating_method(&method.sig, &name);
        }
    }

    let implementer = &block.self_ty;
    let (generics, _, bounds) = block.generics.split_for_impl();
    let expanded = quote! {
        impl #generics #implementer #bounds { #(#boxing_methods)* }
        #block
    };
    Ok(expanded.into())
}

/// Returns the private method that holds the body. All its borrows have the lifetime `'call`.
fn boxing_method(method: &ImplItemFn, name: &Ident) -> syn::Result<ImplItemFn> {
    let receiver = method.sig.receiver();
    let borrows_self =
        receiver.is_some_and(|receiver| matches!(receiver.kind, ReceiverKind::Reference(..)));
    if !borrows_self || !method.sig.generics.params.is_empty() {
        let message = "the method must borrow `self` and not be generic; use `#[async_trait]`";
        return Err(Error::new_spanned(&method.sig, message));
    }

    let mut signature = boxed_signature(&method.sig, || parse_quote!('call));
    signature.ident = name.clone();
    signature.generics = parse_quote!(<'call>);
    let arguments = argument_names(&signature);
    let patterns = method.sig.inputs.iter().filter_map(|input| match input {
        FnArg::Typed(argument) => Some(&argument.pat),
        FnArg::Receiver(_) => None,
    });
    let output = output_type(&method.sig);
    let ImplItemFn { attrs, block, .. } = method;
    let statements = &block.stmts;
    Ok(parse_quote! {
        #(#attrs)*
        #signature {
            Box::pin(async move {
                // An async block takes its type from its first `return`. With this one, the body's
                // results are coerced as in an `async fn`.
                if let Some(output) = None::<#output> {
                    return output;
                }
                // As in an `async fn`, the future owns even the arguments that the body ignores.
                #(let _ = &#arguments; let #patterns = #arguments;)*
                #(#statements)*
            })
        }
    })
}

/// Returns the trait's method, with the lifetimes and bounds that `#[async_trait]` declares.
fn delegating_method(declared: &Signature, callee: &Ident) -> ImplItemFn {
    let mut borrows = Vec::new();
    let mut signature = boxed_signature(declared, || {
        let borrow = Lifetime::new(&format!("'borrow{}", borrows.len()), callee.span());
        borrows.push(borrow.clone());
        borrow
    });
    signature.generics = parse_quote!(<#(#borrows: 'call,)* 'call>);
    let arguments = argument_names(&signature);
    let receiver = declared.receiver().map(|receiver| receiver.self_token);
    parse_quote! {
        #signature where Self: 'call {
            #receiver.#callee(#(#arguments),*)
        }
    }
}

/// Makes a signature return a future that is boxed for `'call`, and numbers its arguments.
/// `next_lifetime` names each elided lifetime.
fn boxed_signature(declared: &Signature, next_lifetime: impl FnMut() -> Lifetime) -> Signature {
    let mut signature = declared.clone();
    let mut namer = LifetimeNamer { next_lifetime };
    for (position, input) in signature.inputs.iter_mut().enumerate() {
        namer.visit_fn_arg_mut(input);
        if let FnArg::Typed(argument) = input {
            let name = argument_name(position);
            argument.pat = parse_quote!(#name);
        }
    }
    let output = output_type(declared);
    signature.asyncness = None;
    signature.output = parse_quote! {
        -> ::core::pin::Pin<Box<dyn ::core::future::Future<Output = #output> + Send + 'call>>
    };
    signature
}

fn output_type(signature: &Signature) -> Type {
    match &signature.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => Type::clone(output),
    }
}

fn argument_name(position: usize) -> Ident {
    format_ident!("__argument{position}")
}

/// The names of the arguments after `self`.
fn argument_names(signature: &Signature) -> Vec<Ident> {
    (1..signature.inputs.len()).map(argument_name).collect()
}

/// Names elided lifetimes from left to right, which is the order of `#[async_trait]`.
struct LifetimeNamer<F> {
    next_lifetime: F,
}

impl<F: FnMut() -> Lifetime> VisitMut for LifetimeNamer<F> {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
            lifetime.get_or_insert_with(&mut self.next_lifetime);
        }
    }

    fn visit_type_reference_mut(&mut self, borrow: &mut TypeReference) {
        borrow.lifetime.get_or_insert_with(&mut self.next_lifetime);
        visit_mut::visit_type_reference_mut(self, borrow);
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = (self.next_lifetime)();
        }
    }
}
