//! Derives the trait `Store` from the declaration of `KvsEngine`. `KvsEngine` can't be a trait object, because it
//! requires `Clone` and has a constant and generic methods. `Store` has all its other methods, and every engine
//! implements it.

/// Declares `KvsEngine` as written, and `Store` beside it.
macro_rules! with_store {
    ($($declaration:tt)+) => {
        $($declaration)+
        $crate::engine::dynamic::store! { $($declaration)+ }
    };
}

macro_rules! store {
    ($(#[$_doc:meta])* pub trait KvsEngine: Clone + Send + Sync + 'static {
        $(#[$_name_doc:meta])* const NAME: &'static str;
        $($(#[$_attribute:meta])* fn $name:ident $parameters:tt $(-> $result:ty)? $($_default:block)? $(;)?)+
    }) => {
        /// An engine that is selected at run time. Each method works as in [`KvsEngine`].
        #[doc(hidden)]
        pub trait Store: Send + Sync + 'static {
            $($crate::engine::dynamic::method! { declare $name $parameters $(-> $result)? })+
        }

        impl<E: KvsEngine> Store for E {
            $($crate::engine::dynamic::method! { delegate $name $parameters $(-> $result)? })+
        }
    };
}

/// One method of `Store`; nothing if the first parameter is generic.
macro_rules! method {
    ($_action:ident $_name:ident(&self, $_first:ident: impl $($_rest:tt)+) $(-> $_result:ty)?) => {};
    (declare $name:ident $parameters:tt $(-> $result:ty)?) => {
        fn $name $parameters $(-> $result)?;
    };
    (delegate $name:ident(&self $(, $argument:ident: $type:ty)* $(,)?) $(-> $result:ty)?) => {
        fn $name(&self $(, $argument: $type)*) $(-> $result)? {
            KvsEngine::$name(self $(, $argument)*)
        }
    };
}

pub(super) use {method, store, with_store};
